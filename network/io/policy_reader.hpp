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
#include "base/result.hpp"

namespace muster::network {

/// The variable contents of one family's table.
struct PolicyContents {
  std::map<std::string, std::set<IpAddress>> sets;
  std::map<IpAddress, std::string> containers;  // the chain of each protected address
  std::map<std::string, std::uint32_t> chains;  // the number of rules in each chain
  friend bool operator==(const PolicyContents&, const PolicyContents&) = default;
};

/// Returns empty contents if the table does not exist.
Result<PolicyContents> read_policy_contents(netlink::Socket& socket, Family family);
/// Returns 0 if the chain does not exist.
std::uint32_t count_policy_rules(netlink::Socket& socket, Family family, std::string_view chain);
/// Fails with ENOENT if the address is not in the set.
Result<void> find_policy_element(netlink::Socket& socket, std::string_view set,
                                 const IpAddress& address);

/// A connection that a container's labels do not allow.
struct Denial {
  IpAddress source;
  Endpoint destination;
  Protocol protocol;
  friend auto operator<=>(const Denial&, const Denial&) = default;
};

/// Packets by verdict. Each attempt to open a TCP connection is one packet.
struct PolicyCounts {
  std::uint64_t denied = 0;
  std::uint64_t audited = 0;
  std::uint64_t unknown_source = 0;
  friend bool operator==(const PolicyCounts&, const PolicyCounts&) = default;
};

/// These functions sum both families, and skip a missing table.
PolicyCounts read_policy_counts(netlink::Socket& socket);
std::map<Denial, std::uint64_t> read_denials(netlink::Socket& socket);

}  // namespace muster::network
