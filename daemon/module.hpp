#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/time.hpp"

namespace muster {
class TaskGroup;
}

namespace muster::api {
struct Status;
}

namespace muster::daemon {

class Router;
struct HealthReport;

/// One feature of the daemon: its objects, loops, routes, status section and health rules.
///
/// A module exists even if its feature is disabled. Its constructor opens nothing, and throws
/// ConfigError for an unusable configuration. All functions run on the control thread.
class Module {
 public:
  Module() = default;
  Module(const Module&) = delete;
  Module& operator=(const Module&) = delete;
  virtual ~Module() = default;

  /// Registers HTTP routes and control socket commands.
  virtual void add_routes(Router&) {}
  /// Spawns the module's loops, which run until the daemon cancels them.
  virtual void start(TaskGroup&) {}
  /// Applies Runtime::config after a reload.
  virtual void reload() {}
  /// Does light periodic work. It runs once a second, before the health check.
  virtual void poll() {}

  /// Sets the module's section of /v1/status.
  virtual void add_status(api::Status& /*status*/, TimePoint /*now*/) const {}
  /// Reports the current problems. It runs at least once a second.
  virtual void check_health(HealthReport&) {}
  /// Appends the reasons why /readyz must fail.
  virtual void check_readiness(std::vector<std::string>& /*reasons*/) const {}
  /// Returns a number that changes with the module's data. Blocking queries poll it, so it must be
  /// cheap. They also rebuild their responses every few seconds, so it may miss a change.
  virtual std::uint64_t revision() const { return 0; }
};

}  // namespace muster::daemon
