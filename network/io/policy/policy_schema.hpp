#pragma once

// The contents of the `muster_policy` tables. Only the policy sources in this directory use it.

#include <array>
#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/endpoint.hpp"
#include "network/core/policy.hpp"
#include "network/io/policy/policy_remote.hpp"
#include "network/io/policy/policy_rule_writer.hpp"

namespace muster::network::policy_schema {

inline constexpr const char* kContainers = "containers";  // protected address -> its chain
inline constexpr const char* kKnown = "known";            // the addresses of all containers
inline constexpr const char* kNodes = "nodes";
inline constexpr const char* kEdges = "edges";
inline constexpr const char* kRelays = "relays";      // see relay_address()
inline constexpr const char* kAdmitted = "admitted";  // see admitted_docker_addresses()
// The names of all sets of RemoteElements begin with kRemotePrefix.
inline constexpr std::string_view kRemotePrefix = "remote_";
inline constexpr std::string_view kBlockedPortsPrefix = "remote_blocked_";
inline constexpr const char* kRemoteProtected = "remote_protected";
inline constexpr const char* kRemoteAudited = "remote_audited";
/// The sets in which packets record their callers, by CallerKind.
inline constexpr std::array<const char*, 4> kCallerSets{"denials", "probes", "unidentified",
                                                        "local_callers"};
inline constexpr const char* kBridged = "bridged";  // the sources seen on local bridges
inline constexpr const char* kRevoked = "revoked";  // connections that are no longer allowed
inline constexpr std::string_view kGroupPrefix = "group_";    // of sets
inline constexpr std::string_view kPolicyPrefix = "policy_";  // of chains
inline constexpr const char* kForwardChain = "forward";
inline constexpr const char* kDenyChain = "deny";
// Named counters.
inline constexpr const char* kDeniedCounter = "denied";
inline constexpr const char* kAuditedCounter = "audited";
inline constexpr const char* kUnknownCounter = "unknown_source";
inline constexpr const char* kLocalCounter = "local";
inline constexpr const char* kPickedUpCounter = "picked_up";

/// Conntrack takes the first segment that it sees for the client's. If it has missed the handshake,
/// a segment from a port below this one to a port from this one on is regarded as the server's.
inline constexpr std::uint16_t kFirstEphemeralPort = 32768;

/// A TCP connection to a local container, with the addresses that the container sees.
struct Connection {
  Endpoint server;
  Endpoint client;
};

/// Returns the table comment, which identifies the schema and the settings of the base rules,
/// except for the mode. The kernel cannot change a comment, so a new one replaces the table.
std::string comment(const NodeFile& node);
/// Returns the name of the unused counter that identifies the mode of the base rules.
std::string mode_marker(PolicyMode mode);
std::string group_set(std::string_view group);
/// Returns the names of the sets of the policy's own group and of the groups that it allows.
std::vector<std::string> group_sets(const Policy& policy);
/// Returns the name of the set with all addresses of the nodes that have an address in `range`.
std::string range_set(const Prefix& range);
std::vector<Prefix> ranges_of(const Policy& policy);
/// Returns the ranges of `policy.always` and `policy.egress_deny`.
std::vector<Prefix> ranges_of(const NodeFile& node);
std::string remote_port_map(Protocol protocol);
/// Returns the name of the set of other nodes' host ports that lead to the block's destination.
std::string blocked_port_set(const EgressBlock& block, Protocol protocol);
/// Returns the names of these sets for all egress blocks.
std::set<std::string> blocked_port_sets(const NodeFile& node);
/// Returns the name of the set of remote containers that have this entry. The name encodes the
/// entry, so that muster-cni can restore its rule.
std::string remote_allow_set(const AllowEntry& entry);
/// Returns the names of the sets of remote_allow_set() that have elements.
std::set<std::string> remote_allow_sets(const RemoteElements& elements);
/// Containers with the same labels share a chain.
std::string chain_name(const Policy& policy);
/// Returns the number of rules in the policy's chain.
std::uint32_t rule_count(const Policy& policy, Family family);

/// Appends changes of one family's table to an open batch. Adding an existing object or element is
/// not an error.
class Writer : public RuleWriter {
 public:
  Writer(netlink::Writer& out, netlink::Socket& socket, Family family)
      : RuleWriter{out, socket, family} {}

  /// Creates the table with everything that does not depend on local containers.
  void add_table(const NodeFile& node, const std::set<std::string>& allow_sets);
  /// Also creates the sets that the chain refers to.
  void add_chain(const Policy& policy);
  void add_elements(std::string_view set, const std::vector<IpAddress>& addresses);
  void protect(const IpAddress& address, std::string_view chain);
  /// Resets these connections if the server sends a segment that has no conntrack entry.
  void revoke(const std::vector<Connection>& connections);

  void delete_elements(std::string_view set, const std::vector<IpAddress>& addresses);
  void change_remote_elements(const RemoteElements& elements, bool removal);
  void flush_set(std::string_view name);

 private:
  template <class Key>
  void change_elements(std::uint16_t message, std::string_view set, const std::vector<Key>& keys,
                       std::string_view chain = {});
  void add_fixed_sets(const NodeFile& node);
  void allow(std::string_view chain, const AllowEntry& entry, std::string_view destinations = {});
  void add_caller_chains();
  void add_rejection(std::string_view name, bool enforce, const std::vector<Prefix>& ranges);
  void reset_revoked(std::string_view chain);
  void add_own_node_chains(const NodeFile& node, const std::vector<Prefix>& ranges);
  void add_destination_chain(const NodeFile& node, const std::vector<Prefix>& ranges,
                             const std::set<std::string>& allow_sets);
  void add_marking_chain(const NodeFile& node, const std::vector<Prefix>& ranges);
  void add_docker_chain(const NodeFile& node, const std::vector<Prefix>& ranges);
  void add_check_chain(const NodeFile& node, const std::vector<Prefix>& ranges);
  void add_hooks(const NodeFile& node);
  void add_nat_hooks(const NodeFile& node, const std::vector<Prefix>& ranges);
};

}  // namespace muster::network::policy_schema
