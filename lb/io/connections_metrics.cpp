// What is shown of connections when somebody scrapes.

#include <chrono>
#include <string>
#include <utility>

#include <prometheus/client_metric.h>
#include <prometheus/metric_family.h>
#include <prometheus/metric_type.h>

#include "lb/io/connections.hpp"

namespace muster::lb {

void ConnectionMetrics::show(std::shared_ptr<const ConnectionTotals> totals,
                             std::shared_ptr<const std::map<Vip, std::string>> names) {
  const std::scoped_lock lock{mutex_};
  totals_.swap(totals);
  names_.swap(names);
  std::erase_if(failed_, [this](const auto& one) { return !totals_->vips.contains(one.first); });
}

void ConnectionMetrics::read_traffic(ConnectionCounter& counter) {
  if (!is_watched()) return;
  auto traffic = reader_.read([&counter](const Vip& vip) { return counter.knows(vip); });
  if (!traffic) return;
  counter.note(*traffic);
  const std::scoped_lock lock{mutex_};
  traffic_.swap(traffic);
}

void ConnectionMetrics::note_failed(const Vip& vip) {
  const std::scoped_lock lock{mutex_};
  ++failed_[vip];
}

namespace {

using SeriesLabels = std::vector<prometheus::ClientMetric::Label>;

/// Series of one name.
class ShownFamily {
 public:
  ShownFamily(const char* name, prometheus::MetricType type, const char* help) {
    family_.name = name;
    family_.help = help;
    family_.type = type;
  }
  void add(SeriesLabels labels, double value) {
    prometheus::ClientMetric metric;
    metric.label = std::move(labels);
    metric.gauge.value = metric.counter.value = value;
    family_.metric.push_back(std::move(metric));
  }
  void add(SeriesLabels labels, std::uint64_t value) {
    add(std::move(labels), static_cast<double>(value));
  }
  prometheus::MetricFamily take() { return std::move(family_); }

 private:
  prometheus::MetricFamily family_;
};

constexpr auto kCounter = prometheus::MetricType::Counter;
constexpr auto kGauge = prometheus::MetricType::Gauge;

struct ShownFamilies {
  ShownFamily vips{"muster_lb_vip_connections_total", kCounter,
                   "New connections through a VIP from this node since the daemon started, as last "
                   "read from the kernel"};
  ShownFamily backends{"muster_lb_backend_connections_total", kCounter,
                       "New connections from this node to a backend since it was added to the VIP"};
  ShownFamily open{"muster_lb_vip_open_connections", kGauge,
                   "Open TCP connections through a VIP on this node"};
  ShownFamily bytes{
      "muster_lb_vip_bytes_total", kCounter,
      "Bytes sent and received by clients of a VIP; requires muster_lb_bytes_counted to be 1"};
  ShownFamily connect{"muster_lb_vip_connect_seconds", kGauge,
                      "Median backend connect time of the open connections from this node's host "
                      "processes to a VIP, in seconds"};
  ShownFamily failed{"muster_lb_vip_failed_connections_total", kCounter,
                     "Connections through a VIP that a backend refused or did not respond to"};
  ShownFamily counts{
      "muster_lb_bytes_counted", kGauge,
      "1 if conntrack byte accounting (net.netfilter.nf_conntrack_acct) is enabled on this node"};

  void add(const SeriesLabels& vip, const VipTraffic& traffic) {
    if (traffic.open > 0) open.add(vip, traffic.open);
    if (traffic.octets != Octets{}) {
      const auto add_bytes = [&](const char* direction, std::uint64_t octets) {
        SeriesLabels labels = vip;
        labels.push_back({"direction", direction});
        bytes.add(std::move(labels), octets);
      };
      add_bytes("sent", traffic.octets.sent);
      add_bytes("received", traffic.octets.received);
    }
    if (!traffic.connect) return;
    connect.add(vip, std::chrono::duration<double>(*traffic.connect).count());
  }

  void add(const std::string& vip, const std::string& name, const ConnectionTotals::OfVip& total) {
    if (total.shown) vips.add({{"vip", vip}, {"name", name}}, total.connections);
    for (const auto& [backend, count] : total.backends) {
      if (!count.shown) continue;
      backends.add({{"vip", vip}, {"name", name}, {"backend", to_string(backend)}},
                   count.connections);
    }
  }

  std::vector<prometheus::MetricFamily> take() {
    std::vector<prometheus::MetricFamily> all;
    for (ShownFamily* family : {&vips, &backends, &open, &bytes, &connect, &failed, &counts}) {
      all.push_back(family->take());
    }
    return all;
  }
};

/// What is known of `key`; else nothing at all.
template <class Map>
typename Map::mapped_type known_of(const Map* map, const Vip& key) {
  if (map == nullptr) return {};
  const auto found = map->find(key);
  return found == map->end() ? typename Map::mapped_type{} : found->second;
}

}  // namespace

std::vector<prometheus::MetricFamily> ConnectionMetrics::Collect() const {
  note_look();
  std::unique_lock lock{mutex_};
  const auto totals = totals_;
  const auto names = names_;
  const auto traffic = traffic_;
  const auto failed = failed_;
  if (on_scrape_) on_scrape_();
  lock.unlock();
  ShownFamilies shown;
  if (!totals) return shown.take();
  const SeriesLabels others{{"vip", "other"}, {"name", ""}};
  VipTraffic other_traffic;
  std::uint64_t other_failed = 0;
  for (const auto& [vip, total] : totals->vips) {
    const std::string text = to_string(vip);
    const std::string name = known_of(names.get(), vip);
    const VipTraffic one = known_of(traffic ? &traffic->vips : nullptr, vip);
    const std::uint64_t refusals = known_of(&failed, vip);
    shown.add(text, name, total);
    if (total.shown) {
      shown.add({{"vip", text}, {"name", name}}, one);
      if (refusals > 0) shown.failed.add({{"vip", text}, {"name", name}}, refusals);
      continue;
    }
    other_traffic.open += one.open;
    other_traffic.octets.sent += one.octets.sent;
    other_traffic.octets.received += one.octets.received;
    other_failed += refusals;
  }
  if (totals->other_vips > 0) shown.vips.add(others, totals->other_vips);
  if (totals->other_backends > 0) {
    shown.backends.add({{"vip", "other"}, {"name", ""}, {"backend", "other"}},
                       totals->other_backends);
  }
  shown.add(others, other_traffic);
  if (other_failed > 0) shown.failed.add(others, other_failed);
  if (traffic) shown.counts.add({}, std::uint64_t{traffic->counts_octets});
  return shown.take();
}

}  // namespace muster::lb
