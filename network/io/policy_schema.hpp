#pragma once

// The contents of the `muster_policy` tables. Only the policy sources in this directory use it.

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/endpoint.hpp"
#include "network/core/policy.hpp"
#include "network/io/rule_writer.hpp"

namespace muster::network::policy_schema {

inline constexpr const char* kContainers = "containers";  // protected address -> its chain
inline constexpr const char* kKnown = "known";            // the addresses of all containers
inline constexpr const char* kNodes = "nodes";
inline constexpr const char* kEdges = "edges";
inline constexpr const char* kDenials = "denials";
inline constexpr const char* kRevoked = "revoked";  // connections that are no longer allowed
inline constexpr std::string_view kGroupPrefix = "group_";    // of sets
inline constexpr std::string_view kPolicyPrefix = "policy_";  // of chains
inline constexpr const char* kForwardChain = "forward";
inline constexpr const char* kDenyChain = "deny";
// Named counters.
inline constexpr const char* kDeniedCounter = "denied";
inline constexpr const char* kAuditedCounter = "audited";
inline constexpr const char* kUnknownCounter = "unknown_source";

/// A TCP connection to a local container, with the addresses that the container sees.
struct Connection {
  Endpoint server;
  Endpoint client;
};

/// Returns the table comment, which identifies the schema and the settings of the base rules.
std::string comment(const NodeFile& node);
std::string group_set(std::string_view group);
/// Returns the names of the sets of the policy's own group and of the groups that it allows.
std::vector<std::string> group_sets(const Policy& policy);
/// Containers with the same labels share a chain.
std::string chain_name(const Policy& policy);
/// Returns the number of rules in the policy's chain.
std::uint32_t rule_count(const Policy& policy, Family family);

/// Appends changes of one family's table to an open batch. Adding an existing object or element is
/// not an error.
class Writer : private OverlayRuleWriter {
 public:
  Writer(netlink::Writer& out, netlink::Socket& socket, Family family);

  /// Creates the table with everything that depends only on the node file. Returns the number of
  /// rules.
  std::uint32_t add_table(const NodeFile& node);
  void add_set(std::string_view name);
  /// Requires the sets of group_sets().
  void add_chain(const Policy& policy);
  void add_elements(std::string_view set, const std::vector<IpAddress>& addresses);
  void protect(const IpAddress& address, std::string_view chain);
  /// Resets these connections if the server sends a segment that has no conntrack entry.
  void revoke(const std::vector<Connection>& connections);

  void delete_set(std::string_view name);
  void delete_chain(std::string_view name);
  void delete_elements(std::string_view set, const std::vector<IpAddress>& addresses);

 private:
  void change_elements(std::uint16_t message, std::string_view set,
                       const std::vector<IpAddress>& addresses, std::string_view chain);
  void add_counter(std::string_view name);
  void count(std::string_view counter);
  void match_source_in(std::string_view set);
  void match_port(std::uint32_t offset, std::uint16_t first, std::uint16_t last);
  void match_entry(const AllowEntry& entry);
  void record_denials(std::string_view chain);
  void add_rejection(std::string_view name, bool enforce, const std::vector<Prefix>& ranges);
  void reset_revoked(std::string_view chain);
  void match_without_syn();
  void add_check_chain(const NodeFile& node, const std::vector<Prefix>& ranges);
  void add_hooks();

  Family ip_family_;
};

}  // namespace muster::network::policy_schema
