#pragma once

#include <map>
#include <string>

#include "base/io/http/ask_metrics.hpp"
#include "metrics/instruments.hpp"

namespace muster::marathon {

/// Metrics of the Marathon client. Control thread only.
class ClientMetrics : public http::AskMetrics {
 public:
  explicit ClientMetrics(prometheus::Registry& registry);

  /// `result`: "ok", "failed" or "denied".
  void count_request(const std::string& result);
  void count_event(const std::string& type);
  void record_response_time();

 private:
  prometheus::Registry& registry_;
  metrics::CounterFamily& requests_ = metrics::counter_family(
      registry_, "muster_marathon_requests_total", "Requests to Marathon, by result");
  metrics::CounterFamily& events_ = metrics::counter_family(
      registry_, "muster_marathon_events_total", "Events from Marathon, by type");
  std::map<std::string, prometheus::Counter*> event_counters_;  // by event type
  prometheus::Gauge& last_answer_ =
      metrics::gauge(registry_, "muster_marathon_last_answer_timestamp_seconds",
                     "Unix time of the last response from Marathon, with any status");

 public:
  prometheus::Gauge& answering =
      metrics::gauge(registry_, "muster_marathon_answering",
                     "1 while this node queries Marathon and Marathon responds");
  prometheus::Gauge& apps = metrics::gauge(registry_, "muster_marathon_apps",
                                           "Apps in the Marathon instances that this node queries");
  prometheus::Gauge& checked =
      metrics::gauge(registry_, "muster_marathon_checked_tasks",
                     "Tasks with a Marathon health check result on this node");
  prometheus::Gauge& polling =
      metrics::gauge(registry_, "muster_marathon_polling",
                     "1 while this node polls Marathon because its event stream is unusable");
};

}  // namespace muster::marathon
