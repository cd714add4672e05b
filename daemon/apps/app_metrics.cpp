#include "daemon/apps/app_metrics.hpp"

#include <algorithm>
#include <span>

#include "daemon/http/responses.hpp"

namespace muster::daemon {
namespace {

constexpr std::size_t kMaxSeriesPerApp = 8;  // of one metric

prometheus::MetricFamily new_family(const std::string& name, const char* help) {
  using enum prometheus::MetricType;
  return {name, help, name.ends_with("_total") ? Counter : Gauge, {}};
}

template <class Number>
void add_series(prometheus::MetricFamily& family, const std::string& app, Number value,
                std::vector<prometheus::ClientMetric::Label> labels = {}) {
  auto& all = family.metric;
  if (all.size() >= kMaxSeriesPerApp && all[all.size() - kMaxSeriesPerApp].label[0].value == app) {
    return;
  }
  labels.insert(labels.begin(), {"app", app});
  prometheus::ClientMetric& series = all.emplace_back();
  series.label = std::move(labels);
  series.gauge.value = series.counter.value = static_cast<double>(value);
}

/// Returns the number of the app's virtual hosts that an edge node has closed. HAProxy has no
/// counters for them. Service ports are excluded, because Marathon also assigns unused ones.
std::size_t count_closed_routes(const AppRecord& record) {
  std::set<std::string> routes;
  for (const AppFact& fact : record.facts) {
    if (fact.reason != Reason::label_invalid && fact.reason != Reason::route_rejected) continue;
    if (!fact.is_partial && !fact.target.empty() && !fact.has_port_target())
      routes.insert(fact.target);
  }
  return record.verdict().has_failed() ? routes.size() : 0;
}

}  // namespace

void AppMetrics::update(const AppRecords& apps, const std::string& node,
                        const VipOutageTimes& outages, std::int64_t unix_time) {
  auto usable =
      new_family("muster_app_usable_instances", "Instances of an app that can receive traffic");
  auto wanted = new_family("muster_app_wanted_instances", "Instances that an app should have");
  auto start = new_family("muster_app_fault_start_time_seconds",
                          "Unix time at which the fault of a degraded or failed app began");
  auto refused = new_family("muster_app_refused_connections_total",
                            "Connections to an app's VIP that this node has refused in an outage");
  auto closed = new_family("muster_app_closed_routes",
                           "Virtual hosts of a failed app that the ingress has closed");
  auto vips = new_family("muster_app_vip_info", "1 for each VIP name of an app");
  auto exported = convert_all(apps, [](const auto& entry) { return &entry; });
  std::ranges::stable_sort(exported, std::greater{}, [](auto* entry) {
    return std::max(entry->second.verdict().severity, Severity::inactive);
  });
  for (const auto* entry : std::span{exported}.first(std::min(exported.size(), kMaxApps))) {
    const auto& [app, record] = *entry;
    add_series(usable, app, record.usable);
    add_series(wanted, app, record.wanted);
    // An edge node has its own alerts, and its fault must not end those of the app.
    const auto fault = std::ranges::find_if(
        record.findings, [](const AppFinding& finding) { return finding.reason != Reason::edge; });
    if (fault != record.findings.end() && fault->needs_alert()) {
      const api::Diagnosis status = to_api(*fault);
      add_series(start, app, unix_time - age_seconds(fault->start, record.assessed_at),
                 {{"state", status.state}, {"reason", status.reason}});
    }
    for (const AppFact& fact : record.facts) {
      if (fact.kind != FactKind::refused || fact.node != node) continue;
      add_series(refused, app, fact.failed, {{"target", fact.target}, {"caller", fact.caller}});
    }
    if (const auto routes = count_closed_routes(record); routes > 0)
      add_series(closed, app, routes);
    std::set<std::string> names;
    for (const std::string& label : record.vips) names.insert(label.substr(0, label.rfind(':')));
    for (const std::string& name : names) add_series(vips, app, 1, {{"name", name}});
  }
  auto empty = new_family(
      "muster_vip_without_backends",
      "1 for a declared VIP that has no usable backend; the number of series is limited");
  for (const auto& [name, since] : outages) {
    if (empty.metric.size() == kMaxListed) break;
    empty.metric.emplace_back().label = {{"name", name}};
    empty.metric.back().gauge.value = 1;
  }
  const std::scoped_lock lock{mutex_};
  families_ = {usable, wanted, start, refused, closed, vips, empty};
}

std::vector<prometheus::MetricFamily> AppMetrics::Collect() const {
  const std::scoped_lock lock{mutex_};
  return families_;
}

}  // namespace muster::daemon
