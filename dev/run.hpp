#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace muster::dev {

/// The command-line options for starting a cluster.
struct RunOptions {
  std::vector<std::string> files;
  bool stand_ins = false;
  unsigned nodes = 1;
  std::string muster;
  std::string extra_config;
  std::string source = "master";
  bool edge = false;
  bool marathon = false;
  bool no_webui_url = false;
  std::string marathon_credentials;
  bool no_task_killing = false;
  bool slow_acknowledgements = false;
  double reconciliation_seconds = 600;  // Marathon's default
  std::string ready_file;
  std::uint16_t status_port = 0;  // 0 selects a free port
};

/// Runs the cluster `name` until it stops, then exits. Throws UsageError, or std::runtime_error
/// with a message for the user.
[[noreturn]] void run_named_cluster(const std::string& name, const RunOptions& options);

}  // namespace muster::dev
