#pragma once

#include <string>

#include "base/io/http/ask_metrics.hpp"
#include "metrics/instruments.hpp"

namespace muster::mesos {

/// What an Observer counts. Control thread only; the registry must outlive it.
class ObserverMetrics : public http::AskMetrics {
 public:
  explicit ObserverMetrics(prometheus::Registry& registry);

  /// `type` is one of the API's; anything else is counted as "other".
  void count_event(const std::string& type);

 private:
  prometheus::Registry& registry_;
  metrics::CounterFamily& events_ = metrics::counter_family(
      registry_, "muster_mesos_events_total", "Events received from the Mesos master");

 public:
  prometheus::Counter& reconnects =
      metrics::counter(registry_, "muster_mesos_reconnects_total",
                       "Reconnections to the Mesos master after a stream or poll ended");
  prometheus::Counter& unchanged_states =
      metrics::counter(registry_, "muster_mesos_unchanged_states_total",
                       "Polls that returned the same state as the previous poll");
  prometheus::Gauge& snapshot_bytes = metrics::gauge(registry_, "muster_mesos_snapshot_bytes",
                                                     "Size of the last complete state received");
  prometheus::Histogram& parse_seconds = metrics::histogram(
      registry_, "muster_mesos_parse_seconds", "Time to parse an event or a complete state",
      {0.00002, 0.00005, 0.0001, 0.001, 0.01, 0.1, 0.25, 0.5, 1, 5});
  prometheus::Gauge& last_event_timestamp_seconds =
      metrics::gauge(registry_, "muster_mesos_last_event_timestamp_seconds",
                     "Unix time of the last event or state received, including heartbeats");
  prometheus::Gauge& poll_interval_seconds =
      metrics::gauge(registry_, "muster_mesos_poll_interval_seconds",
                     "Current interval between state polls; 0 when not polling");
  prometheus::Gauge& tasks =
      metrics::gauge(registry_, "muster_mesos_tasks", "Non-terminal tasks reported by the master");
  prometheus::Gauge& agents =
      metrics::gauge(registry_, "muster_mesos_agents", "Mesos agents reported by the master");
  prometheus::Gauge& frameworks =
      metrics::gauge(registry_, "muster_mesos_frameworks", "Frameworks reported by the master");
  prometheus::Gauge& waiting_tasks =
      metrics::gauge(registry_, "muster_mesos_waiting_tasks",
                     "Tasks whose agent or framework the master has not reported yet");
  prometheus::Gauge& subscribed =
      metrics::gauge(registry_, "muster_mesos_subscribed",
                     "1 while subscribed to the event stream of the leading master");
  prometheus::Gauge& zookeeper_connected =
      metrics::gauge(registry_, "muster_mesos_zookeeper_connected",
                     "1 while connected to ZooKeeper; 0 if disconnected or not configured");
};

}  // namespace muster::mesos
