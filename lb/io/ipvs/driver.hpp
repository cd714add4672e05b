#pragma once

#include <string>

#include "lb/io/kernel/driver.hpp"

namespace muster::lb {

/// IPVS over generic netlink, with a guard around it (guards.hpp) and the routes that bring packets
/// to it.
///
/// Needs CAP_NET_ADMIN, /proc/sys/net/ipv4/vs right or writable, and Linux 4.19 or ipset and
/// iptables. What it cannot do is
/// one table in docs/reference/data-plane.md: above all, a connection stays with the backend that
/// its first packet got. A backend that leaves is kept at weight 0 until its connections have
/// ended, at most DriverConfig::drain. Changes of IPVS by others are found by read() only: the
/// kernel tells of none. `helper`: where muster-ipset listens.
OpenResult open_ipvs_driver(const DriverConfig& config, const std::string& helper);

}  // namespace muster::lb
