#include "marathon/io/client_metrics.hpp"

#include <chrono>

namespace muster::marathon {

ClientMetrics::ClientMetrics(prometheus::Registry& registry)
    : AskMetrics{registry,
                 {.who = "marathon",
                  .log = "Marathon",
                  .problems = "muster_marathon_problems_total",
                  .expiry = "muster_marathon_certificate_expiry_timestamp_seconds"}},
      registry_{registry} {}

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
