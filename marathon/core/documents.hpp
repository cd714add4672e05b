#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/marathon_news.hpp"
#include "base/problems.hpp"
#include "base/result.hpp"
#include "base/time.hpp"

namespace muster::marathon {

// Limits per app. Excess entries are skipped and reported as a Problem.
inline constexpr std::size_t kMaxLabels = 1024;
inline constexpr std::size_t kMaxLabel = 4096;  // bytes of key and value
inline constexpr std::size_t kMaxPorts = 256;
inline constexpr std::size_t kMaxCause = 200;  // bytes; longer text is truncated

/// The response to /v2/info. `framework` is empty until Marathon has registered with Mesos.
struct Info {
  FrameworkId framework;
  std::string version;
  bool is_leader = true;  // false for a standby that knows no leader to forward to
};

/// The result of one health check of a task. Times are Unix milliseconds on Marathon's clock, or 0
/// if the event never occurred.
struct CheckResult {
  std::int64_t first_success = 0;
  std::int64_t last_success = 0;
  std::int64_t last_failure = 0;
  bool failing = false;  // the latest result is a failure
  std::string cause;     // of the last failure; may be empty
  friend bool operator==(const CheckResult&, const CheckResult&) = default;
};

/// Identifies a version of an app. It looks like a time, but has no order: a rollback moves it
/// backwards, and all rollbacks under one leader share one version.
enum class Version : std::int64_t {};

struct AppTask {
  TaskId id;
  std::int64_t staged_at = 0;
  Version version{};     // of the app definition that has its checks
  bool started = false;  // it has reached TASK_RUNNING
  /// Excludes failures in the grace period and results of the instance's previous task.
  std::vector<CheckResult> results;
  std::optional<bool> ready = {};  // the result of its readiness check, if there is one
  /// Checks that have only failed in the grace period. These results have no times, so they may
  /// belong to the instance's previous task.
  std::size_t grace_failures = 0;
  friend bool operator==(const AppTask&, const AppTask&) = default;
};

/// The checks of one version of an app.
struct CheckSet {
  std::size_t health_checks = 0;              // run by Marathon or Mesos
  bool run_by_marathon = false;               // at least one of the health checks
  std::optional<Duration> readiness_timeout;  // set if there is a readiness check
  std::size_t mesos_checks = 0;               // the health checks that Mesos runs

  /// Returns true if Marathon runs health or readiness checks, whose results Mesos does not have.
  bool needs_marathon() const noexcept { return run_by_marathon || readiness_timeout.has_value(); }
  friend bool operator==(const CheckSet&, const CheckSet&) = default;
};

/// An app and its non-terminal tasks.
struct App {
  MarathonApp definition;
  Version version{};         // changes with the definition, including scaling
  Version config_version{};  // of the last change other than scaling
  CheckSet checks;
  std::optional<std::uint32_t> instances;
  std::string deployment;  // the ID of its deployment, or empty if none is in progress
  std::vector<AppTask> tasks;
  std::string last_failure = {};  // the message of this version's last failed task
  friend bool operator==(const App&, const App&) = default;
};

struct Apps {
  std::vector<App> list;
  Problems problems;
};

Result<Info, ParseError> parse_info(std::string_view json);
/// Parses the response to /v2/apps.
Result<Apps, ParseError> parse_apps(std::string_view json);
/// Parses the response to /v2/apps/{id}. The list is empty if the app is invalid.
Result<Apps, ParseError> parse_app(std::string_view json);
/// Parses the response to /v2/queue. Returns why each listed app waits for a launch, if it is
/// known. Returns nothing for an invalid response.
std::optional<std::map<std::string, std::string>> parse_queue(std::string_view json);
/// Returns true if the body of a 404 is Marathon's error for an unknown app, not a proxy's page.
bool is_app_not_found(std::string_view json);

}  // namespace muster::marathon
