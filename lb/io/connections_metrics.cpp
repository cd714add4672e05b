// Exports the connection counts as Prometheus metrics.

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
  std::erase_if(failed_,
                [this](const auto& entry) { return !totals_->vips.contains(entry.first); });
}

bool ConnectionMetrics::read_traffic(ConnectionCounter& counter, DriverReader& driver) {
  if (!is_watched()) return false;
  const auto is_vip = [&counter](const Vip& vip) { return counter.knows(vip); };
  auto traffic = reader_.read(is_vip, [&](TimePoint since) {
    return counter.take_tcp_activity() || driver.may_have_connected_since(since);
  });
  if (!traffic) return false;
  counter.note(*traffic);
  const std::scoped_lock lock{mutex_};
  traffic_.swap(traffic);
  return true;
}

void ConnectionMetrics::note_failed(const Vip& vip) {
  const std::scoped_lock lock{mutex_};
  ++failed_[vip];
}

namespace {

using SeriesLabels = std::vector<prometheus::ClientMetric::Label>;

/// Collects the series of one metric.
class FamilyBuilder {
 public:
  FamilyBuilder(const char* name, prometheus::MetricType type, const char* help) {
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

struct ConnectionFamilies {
  FamilyBuilder vips{
      "muster_lb_vip_connections_total", kCounter,
      "New connections through a VIP from this node since the daemon started, as last "
      "read from the kernel"};
  FamilyBuilder backends{
      "muster_lb_backend_connections_total", kCounter,
      "New connections from this node to a backend since it was added to the VIP"};
  FamilyBuilder open{"muster_lb_vip_open_connections", kGauge,
                     "Open TCP connections through a VIP on this node"};
  FamilyBuilder bytes{
      "muster_lb_vip_bytes_total", kCounter,
      "Bytes sent and received by clients of a VIP; requires muster_lb_bytes_counted to be 1"};
  FamilyBuilder connect{"muster_lb_vip_connect_seconds", kGauge,
                        "Median backend connect time of the open connections from this node's host "
                        "processes to a VIP, in seconds"};
  FamilyBuilder failed{"muster_lb_vip_failed_connections_total", kCounter,
                       "Connections through a VIP that a backend refused or did not respond to"};
  FamilyBuilder bytes_counted{
      "muster_lb_bytes_counted", kGauge,
      "1 if conntrack byte accounting (net.netfilter.nf_conntrack_acct) is enabled on this node"};

  void add(const SeriesLabels& vip, const VipTraffic& traffic) {
    if (traffic.open > 0) open.add(vip, traffic.open);
    if (traffic.bytes != ByteCounts{}) {
      const auto add_bytes = [&](const char* direction, std::uint64_t byte_count) {
        SeriesLabels labels = vip;
        labels.push_back({"direction", direction});
        bytes.add(std::move(labels), byte_count);
      };
      add_bytes("sent", traffic.bytes.sent);
      add_bytes("received", traffic.bytes.received);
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
    for (FamilyBuilder* family :
         {&vips, &backends, &open, &bytes, &connect, &failed, &bytes_counted}) {
      all.push_back(family->take());
    }
    return all;
  }
};

/// Returns the value for `key`, or a default value if the key or the map is missing.
template <class Map>
typename Map::mapped_type value_or_default(const Map* map, const Vip& key) {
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
  ConnectionFamilies families;
  if (!totals) return families.take();
  const SeriesLabels others{{"vip", "other"}, {"name", ""}};
  VipTraffic other_traffic;
  std::uint64_t other_failed = 0;
  for (const auto& [vip, total] : totals->vips) {
    const std::string text = to_string(vip);
    const std::string name = value_or_default(names.get(), vip);
    const VipTraffic vip_traffic = value_or_default(traffic ? &traffic->vips : nullptr, vip);
    const std::uint64_t failures = value_or_default(&failed, vip);
    families.add(text, name, total);
    if (total.shown) {
      families.add({{"vip", text}, {"name", name}}, vip_traffic);
      if (failures > 0) families.failed.add({{"vip", text}, {"name", name}}, failures);
      continue;
    }
    other_traffic.open += vip_traffic.open;
    other_traffic.bytes.sent += vip_traffic.bytes.sent;
    other_traffic.bytes.received += vip_traffic.bytes.received;
    other_failed += failures;
  }
  if (totals->other_vips > 0) families.vips.add(others, totals->other_vips);
  if (totals->other_backends > 0) {
    families.backends.add({{"vip", "other"}, {"name", ""}, {"backend", "other"}},
                          totals->other_backends);
  }
  families.add(others, other_traffic);
  if (other_failed > 0) families.failed.add(others, other_failed);
  if (traffic) families.bytes_counted.add({}, std::uint64_t{traffic->counts_bytes});
  return families.take();
}

}  // namespace muster::lb
