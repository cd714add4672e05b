#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "dev/apps/app.hpp"
#include "dev/apps/port_pool.hpp"
#include "dev/mesos/master_model.hpp"

/// What becomes of an app definition when one of its instances is put on a node. Pure.
namespace muster::dev {

struct Placement {
  unsigned node = 1;
  /// Parallel to App::ports; empty where the app wants no host port.
  std::vector<std::optional<std::uint16_t>> host_ports;
  /// Host part of the container's address on its node's bridge; 0: it is not on that.
  unsigned container_host = 0;
  /// What muster-cni gave the container, IPv6 with its prefix length; empty: nothing.
  std::string v4 = {};
  std::string v6 = {};
  /// The addresses in each of App::further_networks, in the same form.
  std::vector<std::vector<std::string>> further_addresses = {};
};

/// The container's own IPv4 address; empty with host networking.
std::string own_address(const Placement& at);

/// Host ports for `app`, or nothing (and none taken) if one it insists on is in use.
std::optional<std::vector<std::optional<std::uint16_t>>> take_ports(const App& app, PortPool& pool);
void give_back_ports(const std::vector<std::optional<std::uint16_t>>& ports, PortPool& pool);

/// The ports that a task listens on, where it runs; parallel to App::ports.
std::vector<std::uint16_t> inner_ports(const App& app, const Placement& at);

/// How full a node is, for the choice of the next one.
struct NodeLoad {
  unsigned node;
  unsigned of_this_app;
  unsigned of_all;
};
/// The node with the fewest instances of this app, then the fewest tasks, then the first.
/// `loads` is not empty.
unsigned choose_node(const std::vector<NodeLoad>& loads);

/// Separates the app from the instance's UUID in a task ID.

/// Marathon's id of an instance's nth task: `product_web.instance-<uuid>._app.1`.
std::string task_id(const std::string& app_id, const std::string& instance_uuid,
                    unsigned incarnation);

MesosHealthCheck mesos_health_check(const App& app, const AppHealthCheck& check,
                                    const Placement& at);

/// What the scheduler tells the master.
MesosTask mesos_task(const App& app, const Placement& at, std::string task_id,
                     std::string agent_id);

/// What the task's status updates say about its network: in TASK_STARTING a Docker container
/// still shows its agent's address.
std::vector<MesosNetwork> mesos_networks(const App& app, const Placement& at, bool running);

/// The variables that Marathon and Mesos set, and the app's own, which win: "NAME=value" each.
std::vector<std::string> task_environment(const App& app, const Placement& at,
                                          const std::string& task_id, const std::string& sandbox,
                                          const std::string& path);

/// The command line: by /bin/sh, the arguments as they are, or a server on every port of the app.
std::vector<std::string> task_argv(const App& app, const Placement& at);

/// The port a health check goes to in the task's own network, where Mesos' checker runs; nothing
/// for a command.
std::optional<std::uint16_t> checked_port(const App& app, const AppHealthCheck& check,
                                          const Placement& at);

/// Where Marathon, which runs elsewhere, reaches that port.
struct CheckTarget {
  std::string address;
  std::uint16_t port;
};
CheckTarget outer_target(const App& app, const AppHealthCheck& check, const Placement& at);

}  // namespace muster::dev
