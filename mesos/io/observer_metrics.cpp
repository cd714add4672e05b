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
      events_{metrics::counter_family(registry, "muster_mesos_events_total",
                                      "Events received from the Mesos master")},
      reconnects{
          metrics::counter(registry, "muster_mesos_reconnects_total",
                           "Reconnections to the Mesos master after a stream or poll ended")},
      unchanged_states{metrics::counter(registry, "muster_mesos_unchanged_states_total",
                                        "Polls that returned the same state as the previous poll")},
      snapshot_bytes{metrics::gauge(registry, "muster_mesos_snapshot_bytes",
                                    "Size of the last complete state received")},
      parse_seconds{metrics::histogram(
          registry, "muster_mesos_parse_seconds", "Time to parse an event or a complete state",
          {0.00002, 0.00005, 0.0001, 0.001, 0.01, 0.1, 0.25, 0.5, 1, 5})},
      last_event_timestamp_seconds{
          metrics::gauge(registry, "muster_mesos_last_event_timestamp_seconds",
                         "Unix time of the last event or state received, including heartbeats")},
      poll_interval_seconds{
          metrics::gauge(registry, "muster_mesos_poll_interval_seconds",
                         "Current interval between state polls; 0 when not polling")},
      tasks{metrics::gauge(registry, "muster_mesos_tasks",
                           "Non-terminal tasks reported by the master")},
      agents{
          metrics::gauge(registry, "muster_mesos_agents", "Mesos agents reported by the master")},
      frameworks{
          metrics::gauge(registry, "muster_mesos_frameworks", "Frameworks reported by the master")},
      waiting_tasks{
          metrics::gauge(registry, "muster_mesos_waiting_tasks",
                         "Tasks whose agent or framework the master has not reported yet")},
      subscribed{metrics::gauge(registry, "muster_mesos_subscribed",
                                "1 while subscribed to the event stream of the leading master")},
      zookeeper_connected{
          metrics::gauge(registry, "muster_mesos_zookeeper_connected",
                         "1 while connected to ZooKeeper; 0 if disconnected or not configured")} {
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
