#include "daemon/lifecycle/config_module.hpp"

#include <algorithm>
#include <spdlog/spdlog.h>
#include <utility>

#include "api/status.hpp"
#include "base/io/task_group.hpp"
#include "config/paths.hpp"
#include "daemon/gossip/gossip_module.hpp"
#include "daemon/health/health.hpp"
#include "daemon/http/router.hpp"
#include "daemon/lifecycle/validate.hpp"

namespace muster::daemon {
namespace {

/// A changed file is validated once two checks have read the same text, so that a file that is
/// still being written causes no problem.
constexpr Duration kFileCheckInterval{2'000};
/// An unchanged file is validated again because the secrets that it references can change.
constexpr Duration kRevalidationInterval{60'000};

Config::Source read_watched_files(const std::string& path) {
  try {
    return config::read_source(path, {});
  } catch (const std::exception&) {
    return {};  // the validation reports the error
  }
}

/// Checks what a start with `next` would do. Throws ConfigError if `next` is invalid.
ConfigHealth validate_start(const Config& running, Config& next) {
  if (!next.node.own()) next.node.found = running.node.found;
  std::vector<std::string> errors;
  const auto add = [&errors](const std::string& error) { errors.push_back(error); };
  try_start(next, add);
  // The running daemon proves that the sockets of an unchanged file work.
  if (next.source.files != running.source.files) try_restart(running, next, add);
  std::vector<std::string> path_errors = config::own_sandbox_errors(next);
  if (path_errors.empty()) path_errors = ca_bundle_errors(next);
  return {.start_error = join(errors, "; "),
          .path_error = join(path_errors, "; "),
          .restart_pending = config::keys_needing_restart(running, next)};
}

ConfigHealth validate_file(const Config& running, const std::function<Config()>& load) {
  try {
    Config next = load();
    return validate_start(running, next);
  } catch (const std::exception& error) {
    return {.start_error = error.what()};
  }
}

}  // namespace

void check_config(const ConfigHealth& health, HealthReport& report) {
  const auto warn = [&report](const std::string& text) {
    report.warn("config", text, Gate::closed);
  };
  if (!health.start_error.empty()) {
    warn("The daemon would fail to start with its configuration file: " + health.start_error);
  } else if (!health.reload_error.empty()) {
    warn("The configuration was not reloaded: " + health.reload_error);
  } else if (!health.path_error.empty()) {
    warn("The daemon cannot use a configured path: " + health.path_error);
  }
  if (health.has_unvalidated_change) {
    report.pending.emplace_back("the changed configuration has not been validated yet");
  } else if (!health.restart_pending.empty()) {
    report.pending.push_back("the change of " + join(health.restart_pending) +
                             " is not in use yet; run `systemctl restart muster`");
  }
}

ConfigModule::ConfigModule(Runtime& runtime, GossipModule& gossip, std::function<Config()> load)
    : runtime_{runtime}, gossip_{gossip}, load_{std::move(load)} {}

void ConfigModule::start(TaskGroup& tasks) {
  const Config::Source& source = runtime_.config.source;
  std::error_code ignored;
  // A pipe, such as /dev/stdin, cannot be read again.
  if (std::filesystem::is_other(source.name, ignored)) return;
  last_source_ = source;
  tasks.spawn(runtime_.checks.repeat({"config", kFileCheckInterval, {HostEvent::gate}},
                                     [this](CheckRun& run) { return watch(run); }));
}

asio::awaitable<void> ConfigModule::watch(CheckRun& run) {
  const unsigned reloads_before = reloads_;
  auto read = [path = runtime_.config.source.name] { return read_watched_files(path); };
  auto reading = run.on_thread<Config::Source>(runtime_.disk, std::move(read));
  Config::Source source = co_await std::move(reading);
  if (reloads_ != reloads_before) co_return;
  if (source.files != last_source_.files) {
    last_source_ = std::move(source);
    next_validation_ = {};
    health_.reload_error.clear();
    health_.has_unvalidated_change = true;
    co_return;
  }
  const bool failing = !health_.start_error.empty() || !health_.path_error.empty();
  if (!failing && Clock::now() < next_validation_) co_return;
  auto validate = [running = runtime_.config, load = load_] {
    return validate_file(running, load);
  };
  auto validating = run.on_thread<ConfigHealth>(runtime_.disk, std::move(validate));
  ConfigHealth result = co_await std::move(validating);
  if (reloads_ != reloads_before) co_return;
  result.reload_error = std::move(health_.reload_error);
  health_ = std::move(result);
  next_validation_ = Clock::now() + kRevalidationInterval;
  run.repeat_in(kFileCheckInterval);  // the next run is usually only a read of the file
}

api::Reload ConfigModule::reload_file(const std::string& trigger) {
  ++reloads_;
  Config& config = runtime_.config;
  const std::vector<std::string> previous_keys = gossip_.key_ids();
  const std::string key_error = gossip_.reload_keys(false);
  if (gossip_.has_keys() && key_error.empty()) {
    spdlog::info("{}: reloaded the gossip keys", trigger);
  }
  std::optional<Config> next;
  std::string applied;
  bool can_start = false;
  try {
    next = load_();
    last_source_ = next->source;
    health_ = validate_start(config, *next);
    can_start = true;
    applied = config::apply_reloadable_keys(config, *next);
  } catch (const ConfigError& error) {
    (can_start ? health_.reload_error : health_.start_error) = error.what();
    const std::string failure =
        std::string{"the configuration is invalid and was not applied: "} + error.what();
    spdlog::error("{}: {}", trigger, failure);
    return {.failure = failure, .changed = gossip_.key_ids() != previous_keys};
  }
  api::Reload result{.applied = applied,
                     .warnings = next->warnings,
                     .restart_pending = health_.restart_pending,
                     .changed = !applied.empty() || gossip_.key_ids() != previous_keys};
  if (!health_.start_error.empty()) {
    result.failure = "the daemon cannot restart until this is fixed: " + health_.start_error;
  } else if (!health_.path_error.empty()) {
    result.failure = "the daemon cannot use a configured path: " + health_.path_error;
  } else if (!key_error.empty()) {
    health_.reload_error = key_error;
    result.failure = "the gossip keys were not reloaded: " + key_error;
  }
  if (!result.failure.empty()) spdlog::warn("{}: {}", trigger, result.failure);
  for (std::string& warning : absent_listen_addresses(*next)) {
    result.warnings.push_back(std::move(warning));
  }
  if (!result.restart_pending.empty()) {
    result.warnings.push_back(
        "these changes require a restart, which does not interrupt connections: " +
        join(result.restart_pending));
  }
  for (Module* module : runtime_.modules) module->reload();
  // A higher log level takes effect only after these messages.
  const auto level = spdlog::level::from_str(config.log.level);
  spdlog::set_level(std::min(level, spdlog::get_level()));
  spdlog::info("{}: {}", trigger, applied.empty() ? "nothing to apply" : "applied " + applied);
  for (const std::string& warning : result.warnings) spdlog::warn("{}: {}", trigger, warning);
  spdlog::set_level(level);
  return result;
}

void ConfigModule::add_routes(Router& router) {
  router.command("reload", [this](const api::ControlRequest&, Control::Peer) {
    return api::to_json(reload_file("reload"));
  });
}

void ConfigModule::add_status(api::Status& status, TimePoint /*now*/) const {
  status.restart_pending = health_.restart_pending;
}

void ConfigModule::check_health(HealthReport& report) {
  restart_pending_.Set(health_.restart_pending.empty() ? 0 : 1);
  check_config(health_, report);
}

}  // namespace muster::daemon
