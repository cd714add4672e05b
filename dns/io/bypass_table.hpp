#pragma once

#include <cstddef>
#include <cstdint>
#include <map>

#include "base/endpoint.hpp"
#include "base/io/netlink.hpp"
#include "base/result.hpp"

/// The nftables tables `muster_dns`, which exempt UDP queries to port 53 of loopback addresses from
/// conntrack. Errors are the kernel's.
namespace muster::dns {

inline constexpr std::uint16_t kBypassPort = 53;
/// A LoopProbe query with this message ID is untracked even if the address is not exempt.
inline constexpr std::uint16_t kBypassProbeId = 0;

/// For each listen address, whether its clients' queries are exempt. All addresses get the rules
/// for the probes of ConntrackBypass, including one that drops empty datagrams after NAT.
using BypassPlan = std::map<IpAddress, bool>;

/// Makes the tables match `plan`. An empty plan removes them. Returns the number
/// of tables changed.
Result<std::size_t> reconcile_bypass_tables(netlink::Socket& socket, const BypassPlan& plan);

/// Returns the number of tables removed.
Result<std::size_t> remove_bypass_tables();

}  // namespace muster::dns
