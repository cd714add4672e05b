#pragma once

// Reads the `muster_policy` tables. Errors are the kernel's error codes.

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/endpoint.hpp"
#include "base/io/netlink.hpp"
#include "base/io/nft/set_dumps.hpp"
#include "base/result.hpp"
#include "network/io/policy/policy_remote.hpp"

namespace muster::network {

/// The variable contents of one family's table.
struct PolicyContents {
  std::map<std::string, std::set<IpAddress>> sets;
  std::map<IpAddress, std::string> containers;  // the chain of each protected address
  RemoteElements remote;
  friend bool operator==(const PolicyContents&, const PolicyContents&) = default;
};

/// Returns the names of the map and the sets that PolicyContents covers, or none without a table.
Result<std::vector<std::string>> list_policy_sets(netlink::Socket& socket, Family family);
/// Fails with ENOENT if one of the sets does not exist.
Result<PolicyContents> read_policy_contents(nft::SetDumps& dumps, Family family,
                                            const std::vector<std::string>& sets);
bool has_policy_counter(netlink::Socket& socket, Family family, std::string_view name);
/// Returns 0 if the chain does not exist.
std::uint32_t count_policy_rules(netlink::Socket& socket, Family family, std::string_view chain);
/// Fails with ENOENT if the address is not in the set.
Result<void> find_policy_element(netlink::Socket& socket, std::string_view set,
                                 const IpAddress& address);

enum class CallerKind : std::uint8_t {
  client,
  probe,         // of `muster trace` or `muster connectivity`
  unidentified,  // another node has replaced the caller's address with its own
  own_node,      // never denied, but the labels may not allow it on another node
};

/// A connection that a container's labels or an egress block do not allow.
struct Denial {
  IpAddress source;
  Endpoint destination;
  Protocol protocol;
  CallerKind kind = CallerKind::client;
  friend auto operator<=>(const Denial&, const Denial&) = default;
};

/// Packets by verdict. Each attempt to open a TCP connection is one packet.
struct PolicyCounts {
  std::uint64_t denied = 0;
  std::uint64_t audited = 0;
  std::uint64_t unknown_source = 0;
  std::uint64_t local = 0;      // from the node to its own containers
  std::uint64_t picked_up = 0;  // of TCP connections whose handshake conntrack has missed
  friend bool operator==(const PolicyCounts&, const PolicyCounts&) = default;
};

/// This function and read_denials() sum both families, and skip a missing table.
PolicyCounts read_policy_counts(netlink::Socket& socket);

struct KernelDenials {
  std::map<Denial, std::uint64_t> packets;
  /// The sets that have no room for further callers.
  std::vector<std::pair<Family, CallerKind>> full_sets;
};
KernelDenials read_denials(netlink::Socket& socket);

}  // namespace muster::network
