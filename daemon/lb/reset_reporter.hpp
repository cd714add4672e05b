#pragma once

#include <cstddef>
#include <string>

#include "base/io/log_once.hpp"
#include "base/task.hpp"
#include "daemon/state/changes.hpp"
#include "metrics/instruments.hpp"

namespace muster::daemon {

/// Reports connection resets in the log, the metrics and `muster changes`. Control thread only.
class ResetReporter {
 public:
  ResetReporter(prometheus::Registry& registry, RecentChanges& changes);

  void report_dead(const TaskId& task, std::size_t connections);
  void report_superseded(const TaskId& task, std::size_t connections);
  void report_error(const std::string& message, std::size_t count = 1);

 private:
  void report(prometheus::Counter& counter, const TaskId& task, std::size_t connections,
              const char* reason);

  RecentChanges& changes_;
  metrics::CounterFamily& resets_;
  prometheus::Counter& dead_;
  prometheus::Counter& superseded_;
  prometheus::Counter& errors_;
  LogOnce log_once_;
};

}  // namespace muster::daemon
