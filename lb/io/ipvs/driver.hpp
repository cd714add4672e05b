#pragma once

#include <memory>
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
/// kernel tells of none. `table` matters to what needs no open(), which brings its own. `helper`:
/// where muster-ipset listens.
std::unique_ptr<Driver> make_ipvs_driver(const std::string& table = "muster",
                                         const std::string& helper = std::string{kIpsetHelper});

}  // namespace muster::lb
