#include "cli/agent.hpp"

#include <csignal>
#include <cstdio>
#include <filesystem>
#include <spdlog/spdlog.h>
#include <unistd.h>
#include <utility>

#include "api/reports.hpp"
#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/control_client.hpp"
#include "cli/table.hpp"
#include "config/config.hpp"
#include "config/own_address.hpp"
#include "config/paths.hpp"
#include "daemon/daemon.hpp"
#include "daemon/gossip/publishers.hpp"
#include "daemon/lifecycle/logging.hpp"
#include "daemon/lifecycle/validate.hpp"
#include "daemon/version.hpp"
#include "host/file_access.hpp"
#include "host/notify.hpp"
#include "lb/io/bpf/driver.hpp"

namespace muster::cli {
namespace {

using config::Config;
using config::ConfigError;

/// The packaged daemon runs as the user `muster`, even if root checks its configuration.
void require_readable(const std::filesystem::path& path, const std::string& context) {
  std::error_code ignored;
  if (!std::filesystem::exists(path, ignored)) throw ConfigError{context + "file not found"};
  if (::geteuid() != 0) return;
  switch (host::read_access("muster", path)) {
    case host::ReadAccess::granted:
      return;
    case host::ReadAccess::file_denied:
      throw ConfigError{
          context + "user muster cannot read the file; run chown root:muster and chmod 640 on it"};
    case host::ReadAccess::directory_denied:
      throw ConfigError{context +
                        "user muster cannot access the file's directory; run chown root:muster and "
                        "chmod 750 on the directory"};
  }
}

void check_files(const Config& config) {
  for (const config::File& file : config.files) {
    require_readable(file.path, file.path.string() + ": " + file.key + ": ");
  }
  const std::vector<std::string> errors = daemon::ca_bundle_errors(config);
  if (!errors.empty()) throw ConfigError{join(errors, "; ")};
}

/// Throws ConfigError if the service runs with this file and cannot read it, or if its sandbox
/// forbids a configured path. Any other file may be a draft, or belong to a daemon outside the
/// service, so it only gets warnings.
void check_service_access(Config& config, const config::Draft& draft) {
  const std::string& name = config.source.name;
  const auto sandbox = host::Sandbox::of_service();
  const bool is_used =
      sandbox ? sandbox->is_on_command_line(name) : name == "/etc/muster/muster.toml";
  const auto errors =
      sandbox ? config::sandbox_errors(config, *sandbox) : std::vector<std::string>{};
  if (!is_used) {
    // The operator would copy such a file to its place.
    for (const std::string& error : errors) {
      if (!error.contains(": --config: ")) config.warnings.push_back(error);
    }
    return;
  }
  if (!errors.empty()) throw ConfigError{join(errors, "; ")};
  for (const auto& [file, text] : config.source.files) {
    if (file != draft.destination) require_readable(file, file + ": ");
  }
}

/// Returns the configuration with all its warnings. Throws ConfigError if it is invalid.
Config load_validated(const std::string& config_file, const std::vector<std::string>& set,
                      const config::Draft& draft = {}) {
  Config config = config::with_own_address(
      config::load_config(config_file, config::Overrides::from_environment(set), draft));
  check_service_access(config, draft);
  check_files(config);
  // The daemon would start without load balancing, so this must stop an upgrade to such a build.
  if (config.lb.enabled && config.lb.driver == "bpf" && !lb::is_bpf_driver_built()) {
    throw ConfigError{
        "lb.driver: this build of muster does not include the bpf driver; set the key to \"nft\", "
        "or install the native package"};
  }
  daemon::try_start(config, [](const std::string& missing) { throw config::Unavailable{missing}; });
  // With a state directory, this would create the node's identity or advance its epoch.
  config.state.directory.clear();
  daemon::check_modules(config);
  return config;
}

/// Returns an error if this observer has a signing key that does not let it publish, or else an
/// empty string. An observer without a signing key is a valid way to configure a follower.
std::string signing_key_error(const Config& config) {
  const bool is_observer = config.mesos.has_masters() && config.mesos.observer != "no";
  if (!config.gossip.enabled || !is_observer || config.gossip.signing_key_file.empty()) return {};
  const daemon::Publishers publishers{config, NodeId{}};
  if (publishers.hindrance().empty()) return {};
  return "this node cannot become the publisher: " + publishers.hindrance() +
         "; add the key to gossip.publishers on all nodes, or remove gossip.signing_key_file";
}

void print_validation(const std::string& file, const Config& config) {
  std::printf("%s: valid\n", file.c_str());
  for (const std::string& warning : config.warnings) {
    std::printf("  warning: %s\n", printable(warning).c_str());
  }
}

/// Without the control socket, the daemon cannot report its result, so the file is validated here.
int reload_by_signal(pid_t daemon, const std::string& config_file) {
  if (::kill(daemon, SIGHUP) != 0) {
    return complain("cannot signal the daemon (pid " + std::to_string(daemon) +
                    "): " + errno_code().message());
  }
  print_validation(config_file, load_validated(config_file, {}));
  return 0;
}

}  // namespace

void log_to_stderr() {
  daemon::set_up_logging({});
}

int run_agent(const std::string& config_file, const std::vector<std::string>& set) {
  const auto load = [config_file, overrides = config::Overrides::from_environment(set)] {
    return config::load_config(config_file, overrides);
  };
  try {
    Config config = load();
    daemon::tolerate_closed_log();
    daemon::set_up_logging(config.log);
    for (const std::string& warning : config.warnings) spdlog::warn("{}", warning);
    return daemon::run(std::move(config), load);
  } catch (const std::exception&) {
    host::drop_kept_sockets();
    throw;
  }
}

std::vector<std::string> validate_config(const std::string& config_file,
                                         const std::vector<std::string>& set) {
  return load_validated(config_file, set).warnings;
}

int check_config(const std::string& file, const std::vector<std::string>& set,
                 const std::string& destination) {
  namespace fs = std::filesystem;
  const fs::path path = destination.empty() ? file : destination;
  const fs::path above = path.parent_path().parent_path() / "muster.toml";
  const bool is_fragment = path.parent_path() == config::fragment_directory(above) &&
                           (!destination.empty() || fs::exists(above));
  if (is_fragment && path.extension() != ".toml") {
    throw ConfigError{path.string() + ": muster ignores this file; use a name that ends in .toml"};
  }
  const Config config = load_validated(is_fragment ? above : path, set, {file, destination});
  print_validation(file, config);
  const std::string error = signing_key_error(config);
  return error.empty() ? 0 : complain(error);
}

int reload(const std::string& config_file, pid_t daemon, bool json) {
  const auto socket = config::config_or_defaults(config_file).control.socket;
  const auto response = socket.empty()
                            ? AskError{"control.socket is disabled; pass --pid, or send SIGHUP"}
                            : ask_control(socket, {.do_ = "reload"});
  if (!response && daemon > 0 && !json) return reload_by_signal(daemon, config_file);
  if (!response) return complain("cannot reload: " + response.error().line);
  const auto result = api::from_json<api::Reload>(*response);
  if (json) {
    print_json(*response);
    return result.failure.empty() ? kGood : complain(result.failure, kUsage);
  }
  if (!result.applied.empty()) std::printf("applied %s\n", printable(result.applied).c_str());
  for (const std::string& warning : result.warnings) {
    std::printf("warning: %s\n", printable(warning).c_str());
  }
  if (!result.failure.empty()) return complain(result.failure, kUsage);
  if (result.applied.empty()) std::printf("nothing to apply\n");
  return 0;
}

int print_version(bool json) {
  if (json) {
    print_json(api::to_json(api::Version{daemon::kVersion, daemon::kRevision}));
  } else {
    print("muster " + version_line() + '\n');
  }
  return kGood;
}

std::string version_line() {
  const std::string revision = daemon::kRevision;
  return std::string{daemon::kVersion} + (revision.empty() ? "" : " (revision " + revision + ')');
}

}  // namespace muster::cli
