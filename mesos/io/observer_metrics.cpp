#include "mesos/io/observer_metrics.hpp"

#include <algorithm>
#include <array>
#include <string_view>

#include "metrics/instruments.hpp"

namespace muster::mesos {
namespace {

using prometheus::Registry;

// master.proto, Event.Type: a label must not have as many values as somebody cares to send.
constexpr std::array<std::string_view, 9> kTypes{
    "SUBSCRIBED",      "TASK_ADDED",        "TASK_UPDATED",      "AGENT_ADDED", "AGENT_REMOVED",
    "FRAMEWORK_ADDED", "FRAMEWORK_UPDATED", "FRAMEWORK_REMOVED", "HEARTBEAT"};

}  // namespace

ObserverMetrics::ObserverMetrics(Registry& registry)
    : AskMetrics{registry,
                 {.who = "master",
                  .log = "Mesos",
                  .problems = "muster_mesos_problems_total",
                  .expiry = "muster_mesos_certificate_expiry_timestamp_seconds"}},
      registry_{registry} {
  // A series that starts at zero lets increase() see the first invalid label.
  metrics::counter_family(registry, "muster_mesos_problems_total",
                          "Problems reading state from the master, by kind")
      .Add({{"kind", "vip_label"}});
}

void ObserverMetrics::count_event(const std::string& type) {
  const bool known = std::find(kTypes.begin(), kTypes.end(), type) != kTypes.end();
  events_.Add({{"type", known ? type : "other"}}).Increment();
}

}  // namespace muster::mesos
