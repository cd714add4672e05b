#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include <boost/asio/io_context.hpp>

#include "base/io/unique_fd.hpp"
#include "dev/apps/app.hpp"
#include "dev/marathon/marathon_model.hpp"

namespace muster::dev {

struct ClusterOptions {
  std::string name = "default";
  unsigned nodes = 1;
  std::string muster;                // absolute path of the daemon's binary
  std::string cni;                   // the same of muster-cni; empty: none is there
  std::string source = "master";     // who tells the daemons what runs: "master" or "agent"
  std::string haproxy;               // the program for the ingress; empty: no ingress
  bool marathon = false;             // the daemons follow it
  bool has_webui_url = true;         // it registers its URL with the master
  std::string marathon_credentials;  // "user:password" that it asks for
  std::string extra_config;          // TOML, laid over every node's configuration
  std::string path;                  // PATH of tasks and of `exec`
  std::vector<App> apps;
  bool stand_ins = false;  // also for the apps that are deployed later
  MarathonOptions marathon_options;
  /// The master learns that a task runs before it has passed on its TASK_STARTING.
  bool slow_acknowledgements = false;
  bool is_rootless = false;       // the cluster runs in its own user namespace
  std::uint16_t status_port = 0;  // on the host's loopback interface; 0 selects a free port
  bool color = false;             // the terminal can rewrite its last line
};

/// What the cluster's own process (pid 1 of its namespace) inherits from the supervisor.
struct ClusterHandles {
  UniqueFd control;          // listening
  UniqueFd life;             // closed when the supervisor is gone; "ready" is written to it once
  UniqueFd host_proc;        // the host's /proc, for the pids people see there
  UniqueFd status_listener;  // on the host's loopback interface; invalid if that is down
  int host_pid = -1;
};

/// Builds the network, starts master, tasks and daemons, and serves control until the supervisor
/// is gone or asks to stop. Must run as pid 1 of a pid namespace, in mount and network namespaces
/// of its own. Returns the exit status.
int run_cluster(ClusterOptions options, ClusterHandles handles);

}  // namespace muster::dev
