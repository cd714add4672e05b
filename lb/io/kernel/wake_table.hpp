#pragma once

#include <cstdint>

#include "base/endpoint.hpp"
#include "base/io/netlink.hpp"
#include "base/policy_labels.hpp"
#include "base/result.hpp"

/// The nftables table behind tcp_wake.hpp. Packets fill all of its sets. Each key consists of a
/// client and the endpoint that it dialed.
namespace muster::lb::wake_table {

/// The values of SO_PRIORITY by which the rules recognize the daemon's SYNs.
inline constexpr std::uint32_t kKeepalivePriority = kWakePriority + 1;
inline constexpr std::uint32_t kResetPriority = kWakePriority + 2;

/// The rules flip this bit of a SYN's destination port. If the daemon's socket had the client's
/// real port, the kernel would assign the client's ACK to that socket instead of forwarding it.
inline constexpr std::uint8_t kPortBit = 1;

inline constexpr const char* kWatchedSet = "watched";        // the server's segments are recorded
inline constexpr const char* kUnansweredSet = "unanswered";  // nothing has followed the keepalive
inline constexpr const char* kAnsweredSet = "answered";  // the server has sent more than a reset

/// Creates or repairs the table, and keeps the contents of its sets.
Result<void> install(netlink::Socket& socket, Family family);

}  // namespace muster::lb::wake_table
