#include "marathon/io/client_metrics.hpp"

#include <chrono>

#include "metrics/instruments.hpp"

namespace muster::marathon {

ClientMetrics::ClientMetrics(prometheus::Registry& registry)
    : AskMetrics{registry,
                 {.who = "marathon",
                  .log = "Marathon",
                  .problems = "muster_marathon_problems_total",
                  .expiry = "muster_marathon_certificate_expiry_timestamp_seconds"}},
      requests_{metrics::counter_family(registry, "muster_marathon_requests_total",
                                        "Requests to Marathon, by result")},
      events_{metrics::counter_family(registry, "muster_marathon_events_total",
                                      "Events from Marathon, by type")},
      last_answer_{metrics::gauge(registry, "muster_marathon_last_answer_timestamp_seconds",
                                  "Unix time of the last response from Marathon, with any status")},
      answering{metrics::gauge(registry, "muster_marathon_answering",
                               "1 while this node queries Marathon and Marathon responds")},
      apps{metrics::gauge(registry, "muster_marathon_apps",
                          "Apps in the Marathon instances that this node queries")},
      checked{metrics::gauge(registry, "muster_marathon_checked_tasks",
                             "Tasks with a Marathon health check result on this node")},
      polling{metrics::gauge(
          registry, "muster_marathon_polling",
          "1 while this node polls Marathon because its event stream is unusable")} {}

void ClientMetrics::count_request(const std::string& result) {
  requests_.Add({{"result", result}}).Increment();
}

void ClientMetrics::count_event(const std::string& type) {
  prometheus::Counter*& counter = event_counters_[type];  // Add() is too slow for bursts
  if (counter == nullptr) counter = &events_.Add({{"type", type.empty() ? "other" : type}});
  counter->Increment();
}

void ClientMetrics::record_response_time() {
  const auto unix_time = std::chrono::system_clock::now().time_since_epoch();
  last_answer_.Set(std::chrono::duration<double>(unix_time).count());
}

}  // namespace muster::marathon
