#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/endpoint.hpp"
#include "base/prefix.hpp"
#include "base/result.hpp"
#include "network/core/container_file.hpp"
#include "network/core/node_file.hpp"

/// Network policy: the labels MUSTER_GROUP and MUSTER_ALLOW, and their meaning.
namespace muster::network {

inline constexpr std::size_t kMaxGroupName = 63;
/// Each entry is a rule that a new connection may have to evaluate.
inline constexpr std::size_t kMaxAllowEntries = 128;
inline constexpr std::size_t kMaxAllowBytes = std::size_t{16} << 10;
/// Of the cluster. The kernel searches its sets linearly for each change.
inline constexpr std::size_t kMaxGroups = 4096;

inline constexpr std::string_view kAllowNodes = "@nodes";
inline constexpr std::string_view kAllowEdge = "@edge";
inline constexpr std::string_view kAllowAnyone = "*";
inline constexpr std::string_view kAuditEntry = "audit";
/// An invalid group name, with which the daemon closes a container. It is part of the saved state.
inline constexpr const char* kClosedGroup = "-";

struct PortRange {
  Protocol protocol;
  Port first;
  Port last;
  friend bool operator==(const PortRange&, const PortRange&) = default;
};

struct AllowEntry {
  /// A group, kAllowNodes, kAllowEdge or kAllowAnyone. Empty if `range` is set.
  std::string name;
  std::optional<Prefix> range = {};
  std::optional<PortRange> ports = {};  // unset: all ports and protocols

  bool is_group() const noexcept;
  friend bool operator==(const AllowEntry&, const AllowEntry&) = default;
};
/// Returns the entry in the syntax of MUSTER_ALLOW.
std::string to_string(const AllowEntry& entry);

struct Policy {
  std::string group;                   // empty if the container is closed without labels
  std::vector<AllowEntry> allow = {};  // without duplicates
  bool audit = false;
  friend bool operator==(const Policy&, const Policy&) = default;
};

bool is_group_name(std::string_view name) noexcept;
/// Parses the values of the two labels. The error is a message for the user.
Result<Policy, std::string> parse_policy(std::string_view group, std::string_view allow);
/// Returns the normalized value of MUSTER_ALLOW.
std::string allow_label(const Policy& policy);
/// Returns nothing if the container has no group. Labels that this version cannot parse allow no
/// other group.
std::optional<Policy> policy_of(const ContainerFile& container);
/// The same, but a container without a group has a policy with default deny, or while it is held.
std::optional<Policy> policy_of(const NodeFile& node, const ContainerFile& container);
/// Returns true if the container is closed until Mesos reports which task it belongs to.
inline bool has_labels_in_doubt(const ContainerFile& container) {
  return container.group == kClosedGroup && container.allow.empty();
}

/// An entry of `policy.egress_deny`: destinations that overlay containers may not connect to.
struct EgressBlock {
  AllowEntry destination;  // a range or kAllowNodes
  std::vector<std::string> exempt_groups = {};
  friend bool operator==(const EgressBlock&, const EgressBlock&) = default;
};
/// Keeps the node file within its size limit.
inline constexpr std::size_t kMaxEgressBlockBytes = 500;
/// Parses `10.0.0.0/29:8080` or `@nodes:22 except ops, backup`. Returns two blocks for a port with
/// `/udp,tcp`, and none if the text is invalid.
std::vector<EgressBlock> parse_egress_entry(std::string_view text);
std::string to_string(const EgressBlock& block);
std::vector<EgressBlock> egress_blocks(const NodeFile& node);

/// The labels that the daemon applies, because muster-cni does not see them: those of the task
/// itself, and a Docker task's network labels.
struct TaskLabels {
  std::string group;
  std::string allow;
  std::string owner = {};                  // the same for all tasks that may share a container
  std::optional<IpAddress> address6 = {};  // the task's, in the same network
  std::vector<HostPort> ports = {};
  friend bool operator==(const TaskLabels&, const TaskLabels&) = default;
};
/// Has the address of every container of this node that Mesos has reported. Both values are empty
/// for a task without these labels.
using TaskLabelsByAddress = std::map<IpAddress, TaskLabels>;

/// Copies the labels of each entry of `labeled` to the same container in `containers`, unless that
/// container has network labels.
void merge_task_labels(const std::vector<ContainerFile>& labeled,
                       std::vector<ContainerFile>& containers);
/// Gives a container the labels of its task. A container keeps the labels that it has if the task
/// is from a saved state (`is_current` is false), or is an unlabeled part of the same pod.
void apply_task_labels(const TaskLabels& task, bool is_current, ContainerFile& container);
/// Returns the containers that their task's labels protect, with these labels, sorted by address. A
/// container without a reported task keeps its entry of `previous`, so it stays closed until it
/// exits.
std::vector<ContainerFile> task_labeled_containers(std::vector<ContainerFile> containers,
                                                   const TaskLabelsByAddress& tasks,
                                                   bool is_current,
                                                   const std::vector<ContainerFile>& previous);

/// The source of a connection, as the server's node knows it.
struct Caller {
  IpAddress address;
  std::string group = {};
  bool is_own_node = false;
  bool is_node = false;
  bool is_edge = false;
  /// All addresses of the node, if `is_node`. A range with any of them matches.
  std::vector<IpAddress> node_addresses = {};
};

/// Returns the label or setting that allows the connection, such as `MUSTER_ALLOW entry web:80`, or
/// nothing if it is denied. Audit mode does not change the result.
std::optional<std::string> allowed_by(const Policy& policy, std::span<const Prefix> always,
                                      const Caller& caller, Protocol protocol, Port port);

/// Returns true if the entry also allows callers whose identity is lost.
bool allows_everyone(const AllowEntry& entry, Family family);
/// Like allowed_by(), for such a caller of a container's endpoint.
std::optional<std::string> unidentified_allowed_by(Policy policy, Protocol protocol,
                                                   const Endpoint& server);

/// Returns the first block that denies a connection of a container in `group`, or null. `server`
/// describes the destination's address.
const EgressBlock* find_egress_block(std::span<const EgressBlock> blocks, std::string_view group,
                                     const Caller& server, Protocol protocol, Port port);

/// Returns the source address of the outside clients that a node has checked and relays to another
/// node's container. It is the first address of the node's subnet, which nothing else uses.
inline IpAddress relay_address(const Prefix& subnet) {
  return subnet.address;
}

/// Returns this node's subnets of one family, in all networks.
std::vector<Prefix> own_subnets(const NodeFile& node, Family family);
/// Returns true if the address is in one of own_subnets().
bool is_in_own_subnet(const NodeFile& node, const IpAddress& address);
/// Returns true if the address is in the cluster-wide range of one of the node's networks.
bool is_overlay_address(const NodeFile& node, const IpAddress& address);
/// Returns the network whose range contains the address, or null.
const NodeNetwork* network_of(const NodeFile& node, const IpAddress& address);
/// Returns true if this node's muster-cni allocates the address. The container files, rather than
/// task records, determine the group of such an address.
bool is_plugin_address(const NodeFile& node, const IpAddress& address);

}  // namespace muster::network
