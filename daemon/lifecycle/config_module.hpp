#pragma once

#include <functional>
#include <optional>
#include <string>

#include <boost/asio/awaitable.hpp>

#include "api/control.hpp"
#include "daemon/runtime.hpp"
#include "metrics/instruments.hpp"

namespace muster::daemon {

class GossipModule;

struct ConfigHealth {
  std::string start_error = {};       // why a start with the file on disk would fail
  std::string reload_error = {};      // why the last reload of this file was rejected
  std::string path_error = {};        // a path that the sandbox forbids, or an invalid CA bundle
  api::Strings restart_pending = {};  // the keys on disk that only a restart applies
  bool has_unvalidated_change = false;
};

void check_config(const ConfigHealth& health, HealthReport& report);

/// Reloads the configuration. It also watches the file, because without a reload an error would
/// appear only at the next start, when it takes the node's DNS down.
class ConfigModule final : public Module {
 public:
  /// `load` reads the files, and may throw ConfigError. It also runs on the disk thread.
  ConfigModule(Runtime& runtime, GossipModule& gossip, std::function<Config()> load);

  /// Applies the reloadable keys and logs the other changes. An invalid file changes nothing.
  /// `trigger` is the prefix of the log lines.
  api::Reload reload_file(const std::string& trigger);

  void add_routes(Router& router) override;
  void start(TaskGroup& tasks) override;
  void add_status(api::Status& status, TimePoint now) const override;
  void check_health(HealthReport& report) override;

 private:
  asio::awaitable<void> watch(CheckRun& run);

  Runtime& runtime_;
  GossipModule& gossip_;
  std::function<Config()> load_;
  ConfigHealth health_;
  prometheus::Gauge& restart_pending_ =
      metrics::gauge(runtime_.registry, "muster_config_restart_pending",
                     "1 while the configuration files have a change that only a restart applies");
  Config::Source last_source_;  // at the previous check; empty if a file was unreadable
  TimePoint next_validation_{};
  unsigned reloads_ = 0;
};

}  // namespace muster::daemon
