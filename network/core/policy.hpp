#pragma once

#include <cstddef>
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
  std::string group;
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

/// The source of a connection, as the server's node knows it.
struct Caller {
  IpAddress address;
  std::string group = {};
  bool is_own_node = false;
  bool is_node = false;
  bool is_edge = false;
};

/// Returns the label or setting that allows the connection, such as `MUSTER_ALLOW entry web:80`, or
/// nothing if it is denied. Audit mode does not change the result.
std::optional<std::string> allowed_by(const Policy& policy, std::span<const Prefix> always,
                                      const Caller& caller, Protocol protocol, Port port);

/// Returns true if the address is in the cluster-wide range of one of the node's networks.
bool is_overlay_address(const NodeFile& node, const IpAddress& address);
/// Returns the network whose range contains the address, or null.
const NodeNetwork* network_of(const NodeFile& node, const IpAddress& address);
/// Returns true if this node's muster-cni allocates the address. The container files, rather than
/// task records, determine the group of such an address.
bool is_plugin_address(const NodeFile& node, const IpAddress& address);

}  // namespace muster::network
