#include "dev/run.hpp"

#include <cstdlib>
#include <filesystem>
#include <stdexcept>
#include <unistd.h>
#include <utility>

#include "base/file_text.hpp"
#include "base/io/capabilities.hpp"
#include "base/text.hpp"
#include "dev/apps/app_files.hpp"
#include "dev/cluster/supervisor.hpp"
#include "dev/cluster/user_namespace.hpp"

namespace muster::dev {

namespace fs = std::filesystem;

namespace {

std::string program_directory() {
  return fs::read_symlink("/proc/self/exe").parent_path().string();
}

std::string caller_path() {
  const char* path = std::getenv("PATH");
  return path != nullptr ? path : "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
}

/// Returns `requested` if given. Otherwise searches muster-dev's directory, the build tree and
/// PATH.
std::string find_muster(const std::string& requested) {
  std::vector<std::string> candidates;
  if (!requested.empty()) {
    candidates.push_back(requested);
  } else {
    candidates = {program_directory() + "/muster", program_directory() + "/../daemon/muster"};
    const std::string path = caller_path();
    for (const std::string_view directory : split(path, ":")) {
      candidates.push_back(std::string{directory} + "/muster");
    }
  }
  for (const std::string& candidate : candidates) {
    std::error_code ignored;
    if (!fs::is_regular_file(candidate, ignored) || ::access(candidate.c_str(), X_OK) != 0)
      continue;
    std::string found = fs::canonical(candidate).string();
    if (found.starts_with("/run/"))
      throw UsageError{found +
                       ": files under /run are not visible to the nodes; move the file elsewhere"};
    return found;
  }
  throw UsageError{
      requested.empty()
          ? "cannot find muster in the directory of muster-dev or in PATH; specify --muster PATH"
          : requested + ": executable not found"};
}

std::string find_haproxy() {
  const std::string path = caller_path() + ":/usr/sbin";
  for (const std::string_view directory : split(path, ":")) {
    std::string candidate = std::string{directory} + "/haproxy";
    if (::access(candidate.c_str(), X_OK) == 0) return candidate;
  }
  throw UsageError{"--edge: HAProxy is not installed; run `sudo apt-get install haproxy`"};
}

}  // namespace

void run_named_cluster(const std::string& name, const RunOptions& options) {
  ClusterOptions cluster;
  cluster.name = name;
  cluster.nodes = options.nodes;
  cluster.status_port = options.status_port;
  cluster.source = options.source;
  if (options.edge) cluster.haproxy = find_haproxy();
  cluster.marathon = options.marathon;
  cluster.has_webui_url = !options.no_webui_url;
  cluster.marathon_credentials = options.marathon_credentials;
  if (!options.marathon_credentials.empty() && !options.marathon_credentials.contains(':')) {
    throw UsageError{"--marathon-credentials: expected USER:PASSWORD"};
  }
  cluster.marathon_options = {.task_killing = !options.no_task_killing,
                              .reconciliation_seconds = options.reconciliation_seconds};
  cluster.slow_acknowledgements = options.slow_acknowledgements;
  cluster.stand_ins = options.stand_ins;
  cluster.apps = load_apps(options.files, options.stand_ins);
  cluster.muster = find_muster(options.muster);
  const fs::path cni = fs::path{cluster.muster}.parent_path() / "muster-cni";
  if (std::error_code ignored; fs::exists(cni, ignored)) cluster.cni = cni.string();
  if (!options.extra_config.empty()) {
    const std::string bytes = read_file(options.extra_config);
    const auto text = text_of_file(bytes);
    if (!text) throw UsageError{options.extra_config + ": " + text.error()};
    cluster.extra_config = *text;
  }
  if (::geteuid() != 0 || !has_namespace_capabilities()) {
    enter_new_user_namespace();
    cluster.is_rootless = true;
    // An ordinary user's PATH lacks the directories of nft and sysctl.
    ::setenv("PATH", (caller_path() + ":/usr/sbin:/sbin").c_str(), 1);
  }
  cluster.path = program_directory() + ":" + fs::path{cluster.muster}.parent_path().string() + ":" +
                 caller_path();
  std::string ready_file = options.ready_file;
  if (!ready_file.empty()) ready_file = fs::absolute(ready_file).string();
  supervise(std::move(cluster), ready_file);
}

}  // namespace muster::dev
