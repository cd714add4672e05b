#include "lb/io/kernel/flow_timeouts.hpp"

#include <algorithm>
#include <string>

#include <linux/netfilter/nfnetlink_cttimeout.h>

#include "base/io/sysctl.hpp"

namespace muster::lb {
namespace {

/// After a half-close, the peer may still be computing its response. TCP sets no limit; kube-proxy
/// allows an hour, and conntrack's default is a minute.
constexpr std::uint32_t kHalfClosedSeconds = 3600;

/// RFC 4787, REQ-5, requires 2 minutes and recommends 5. The shorter timeout applies to flows that
/// last under two seconds, because clients that use a new port per query would fill conntrack.
constexpr std::uint32_t kUdpSeconds = 120;
constexpr std::uint32_t kUdpStreamSeconds = 300;

FlowTimeout at_least(std::uint16_t state, std::uint32_t seconds, const std::string& setting) {
  return {state, std::max(seconds, conntrack_sysctl(setting))};
}

}  // namespace

std::vector<FlowTimeout> extended_timeouts(Protocol protocol) {
  if (protocol == Protocol::tcp) {
    return {at_least(CTA_TIMEOUT_TCP_CLOSE_WAIT, kHalfClosedSeconds, "tcp_timeout_close_wait")};
  }
  return {at_least(CTA_TIMEOUT_UDP_UNREPLIED, kUdpSeconds, "udp_timeout"),
          at_least(CTA_TIMEOUT_UDP_REPLIED, kUdpStreamSeconds, "udp_timeout_stream")};
}

}  // namespace muster::lb
