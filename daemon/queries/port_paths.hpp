#pragma once

// The part of `muster connectivity` that covers the ports of tasks and Mesos agents. Each node
// connects to a few ports of every other node, and to its own. A node's result for its own port
// distinguishes a firewall from a task that is restarting or frozen.

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/member.hpp"
#include "base/probe_schedule.hpp"
#include "base/task.hpp"
#include "daemon/queries/failed_checks.hpp"

namespace muster::daemon {

/// The error text of a probe without any response.
inline constexpr const char* kProbeTimedOut = "timed out";

enum class PortKind : std::uint8_t {
  agent,      // of the Mesos agent
  host,       // of a task in the host's network
  mapped,     // a host port that is forwarded to a container
  container,  // on a container's own address
};

struct PortTarget {
  Endpoint endpoint;
  PortKind kind = PortKind::host;
  std::string node = {};        // the address of the node that has the port
  bool is_own = false;          // that node is this node
  bool has_group = false;       // the task has a network policy label
  bool is_vip_backend = false;  // of the VIP that the command tests
};

/// Selects the ports that one node probes. Nodes with the same view select the same task ports.
class PortSample {
 public:
  /// `vip` is the VIP that the command tests, or empty.
  PortSample(const Member& self, const std::vector<Member>& peers, std::string vip);

  void add(const Agent& agent);
  /// Only TCP backends of VIPs count, because muster needs no other port of a task.
  void add(const Task& task);
  /// Returns for each node its agent's port, its lowest and highest host port, one port of a
  /// container, and one backend of the VIP.
  std::vector<PortTarget> targets() const;

 private:
  struct Host {
    Member member;
    bool is_own = false;
    bool has_agent = false;
    std::map<Endpoint, PortTarget> backends = {};
  };
  void add_host(const Member& member, bool is_own);
  Host* find_host(const std::vector<IpAddress>& addresses);

  std::string vip_;
  std::vector<Host> hosts_;
  std::map<IpAddress, std::size_t> host_by_address_;  // indexes into hosts_
};

/// Returns the line of a node's response for one probe, or an empty string if it needs none.
/// `result` is empty if the probe could not run.
std::string encode_port_result(const PortTarget& target, std::optional<ProbeResult> result,
                               const std::string& error);

/// Returns the line for one of this node's ports whose accept queue is full. The kernel then drops
/// connection attempts, as a firewall would.
std::string encode_busy_port(const PortTarget& target);

/// Returns the line for a node whose probes do not arrive at this node's tunnel for direct return.
std::string encode_silent_tunnel(const std::string& sender, const Endpoint& tunnel);

struct PortFindings {
  std::vector<FailedCheck> blocked = {};    // with remedies
  std::set<std::string> without_task = {};  // nodes on which no probed host port is open
  std::set<std::string> incomplete = {};    // nodes on which a probe could not run
  /// A backend of the tested VIP that does not listen according to its own node, or empty.
  std::string closed_vip_backend = {};
  std::string busy_vip_backend = {};  // the same for a full accept queue
  /// The endpoints whose probes have timed out because of a full accept queue.
  std::set<std::string> busy_tasks = {};
  std::set<std::string> busy_agents = {};
};

/// `responses` maps the address of each node that ran the probes to its response.
PortFindings evaluate_port_results(const std::map<std::string, std::string>& responses);

/// Returns the paths that were blocked in both rounds, one for each pair of nodes and remedy. A
/// task that starts or ends between two probes of a round looks blocked only in that round.
std::vector<FailedCheck> confirm_blocked_paths(const std::vector<FailedCheck>& first,
                                               const std::vector<FailedCheck>& second);

}  // namespace muster::daemon
