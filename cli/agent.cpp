#include "cli/agent.hpp"

#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <spdlog/spdlog.h>
#include <unistd.h>
#include <utility>

#include "cli/table.hpp"
#include "config/config.hpp"
#include "config/own_address.hpp"
#include "daemon/daemon.hpp"
#include "daemon/logging.hpp"
#include "daemon/validate.hpp"
#include "daemon/version.hpp"
#include "host/file_access.hpp"
#include "host/notify.hpp"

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

/// The daemon itself skips this check: with a bad certificate, it can still serve its saved state.
void check_files(const Config& config) {
  for (const config::File& file : config.files) {
    const std::string context = file.path.string() + ": " + file.key + ": ";
    require_readable(file.path, context);
    if (file.kind == config::File::Kind::ca_bundle && !dns::ca_file_problem(file.path).empty()) {
      throw ConfigError{context + "expected PEM certificates"};
    }
  }
}

}  // namespace

int run_agent(const std::string& config_file, const std::vector<std::string>& set) {
  const auto load = [config_file, overrides = config::Overrides::from_environment(set)] {
    return config::load_config(config_file, overrides);
  };
  try {
    for (;;) {
      const Config config = load();
      daemon::set_up_logging(config.log);
      for (const std::string& warning : config.warnings) spdlog::warn("{}", warning);
      const auto [status, restart] = daemon::run(config, load);
      // A service manager restarts the process itself, and keeps the sockets open meanwhile.
      if (!restart || std::getenv("NOTIFY_SOCKET") != nullptr) return status;
    }
  } catch (const std::exception&) {
    host::drop_kept_sockets();
    throw;
  }
}

int check_config(const std::string& config_file, const std::vector<std::string>& set) {
  Config config = config::with_own_address(
      config::load_config(config_file, config::Overrides::from_environment(set)));
  require_readable(config_file, config_file + ": ");
  check_files(config);
  daemon::try_start(config, [](const std::string& missing) { throw config::Unavailable{missing}; });
  const std::vector<std::string> warnings = config.warnings;
  // With a state directory, this would create the node's identity or advance its epoch.
  config.state.directory.clear();
  daemon::check_modules(std::move(config));
  std::printf("%s: valid\n", config_file.c_str());
  for (const std::string& warning : warnings) {
    std::printf("  warning: %s\n", printable(warning).c_str());
  }
  return 0;
}

std::string version_line() {
  const std::string revision = daemon::kRevision;
  return std::string{daemon::kVersion} + (revision.empty() ? "" : " (revision " + revision + ')');
}

}  // namespace muster::cli
