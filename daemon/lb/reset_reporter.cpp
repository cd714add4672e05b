#include "daemon/lb/reset_reporter.hpp"

#include <chrono>
#include <spdlog/spdlog.h>

namespace muster::daemon {

ResetReporter::ResetReporter(prometheus::Registry& registry, RecentChanges& changes)
    : changes_{changes},
      resets_{metrics::counter_family(registry, "muster_lb_connection_resets_total",
                                      "TCP connections that the daemon has reset")},
      dead_{resets_.Add({{"reason", "dead"}})},
      superseded_{resets_.Add({{"reason", "superseded"}})},
      errors_{metrics::counter(registry, "muster_lb_connection_reset_errors_total",
                               "Failed attempts to check or reset connections")} {}

void ResetReporter::report_dead(const TaskId& task, std::size_t connections) {
  report(dead_, task, connections, "it has ended or was lost, and does not respond");
}

void ResetReporter::report_superseded(const TaskId& task, std::size_t connections) {
  report(superseded_, task, connections, "it was superseded or has ended (MUSTER_SINGLE)");
}

void ResetReporter::report_error(const std::string& message, std::size_t count) {
  errors_.Increment(static_cast<double>(count));
  log_once_.warn("lb: " + message);
}

void ResetReporter::report(prometheus::Counter& counter, const TaskId& task,
                           std::size_t connections, const char* reason) {
  counter.Increment(static_cast<double>(connections));
  const std::string text = fmt::format("reset {} connection{} to task {}: {}", connections,
                                       connections == 1 ? "" : "s", task.str(), reason);
  spdlog::info("lb: {}", text);
  changes_.note("other", text, std::chrono::system_clock::now());
}

}  // namespace muster::daemon
