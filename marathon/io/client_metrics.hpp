#pragma once

#include <map>
#include <string>

#include <prometheus/counter.h>
#include <prometheus/family.h>
#include <prometheus/gauge.h>
#include <prometheus/registry.h>

#include "base/io/http/ask_metrics.hpp"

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
  prometheus::Family<prometheus::Counter>& requests_;
  prometheus::Family<prometheus::Counter>& events_;
  std::map<std::string, prometheus::Counter*> event_counters_;  // by event type
  prometheus::Gauge& last_answer_;

 public:
  prometheus::Gauge& answering;
  prometheus::Gauge& apps;
  prometheus::Gauge& checked;
  prometheus::Gauge& polling;
};

}  // namespace muster::marathon
