#include "lb/io/relay/refresh_times.hpp"

#include <array>
#include <netinet/in.h>  // must precede the kernel's headers
#include <string>

#include <linux/netfilter.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_cttimeout.h>

#include "base/io/nft/tables.hpp"
#include "base/io/sysctl.hpp"
#include "lb/io/kernel/flow_timeouts.hpp"

namespace muster::lb::relay {
namespace {

struct Timeout {
  std::uint8_t protocol;
  std::uint16_t state;
  const char* sysctl;
};

/// Omits the states that follow only a SYN or a reset, because the rules always accept those.
constexpr std::array<Timeout, 10> kTimeouts{{
    {IPPROTO_TCP, CTA_TIMEOUT_TCP_SYN_RECV, "tcp_timeout_syn_recv"},
    {IPPROTO_TCP, CTA_TIMEOUT_TCP_ESTABLISHED, "tcp_timeout_established"},
    {IPPROTO_TCP, CTA_TIMEOUT_TCP_FIN_WAIT, "tcp_timeout_fin_wait"},
    {IPPROTO_TCP, CTA_TIMEOUT_TCP_CLOSE_WAIT, "tcp_timeout_close_wait"},
    {IPPROTO_TCP, CTA_TIMEOUT_TCP_LAST_ACK, "tcp_timeout_last_ack"},
    {IPPROTO_TCP, CTA_TIMEOUT_TCP_TIME_WAIT, "tcp_timeout_time_wait"},
    {IPPROTO_TCP, CTA_TIMEOUT_TCP_RETRANS, "tcp_timeout_max_retrans"},
    {IPPROTO_TCP, CTA_TIMEOUT_TCP_UNACK, "tcp_timeout_unacknowledged"},
    {IPPROTO_UDP, CTA_TIMEOUT_UDP_UNREPLIED, "udp_timeout"},
    {IPPROTO_UDP, CTA_TIMEOUT_UDP_REPLIED, "udp_timeout_stream"},
}};

/// The kernel's clock can tick between conntrack and the rule. This is a tick at the lowest rate.
constexpr std::uint32_t kMaxTickMilliseconds = 10;

void add_refresh_times(std::set<std::uint32_t>& times, std::uint32_t seconds) {
  if (seconds == 0) return;
  for (std::uint32_t elapsed = 0; elapsed <= kMaxTickMilliseconds; ++elapsed)
    times.insert(seconds * 1000 - elapsed);  // overflows as in the kernel
}

void add_policy_times(std::set<std::uint32_t>& times, const netlink::Message& object) {
  const netlink::Bytes attributes = object.attributes(sizeof(nfgenmsg));
  if (netlink::find(attributes, NFTA_OBJ_TYPE).u32_be() != NFT_OBJECT_CT_TIMEOUT) return;
  const netlink::Bytes policy = netlink::find(attributes, NFTA_OBJ_DATA).value;
  const netlink::Bytes protocol = netlink::find(policy, NFTA_CT_TIMEOUT_L4PROTO).value;
  if (protocol.empty()) return;
  const netlink::Bytes timeouts = netlink::find(policy, NFTA_CT_TIMEOUT_DATA).value;
  for (const Timeout& timeout : kTimeouts) {
    if (timeout.protocol == protocol.front())
      add_refresh_times(times, netlink::find(timeouts, timeout.state).u32_be().value_or(0));
  }
}

}  // namespace

/// A policy keeps the host's timeouts of the time of its creation. An entry whose policy has been
/// deleted uses the current ones.
Result<std::set<std::uint32_t>> read_refresh_times(netlink::Socket& netfilter) {
  std::set<std::uint32_t> times;
  for (const Timeout& timeout : kTimeouts)
    add_refresh_times(times, conntrack_sysctl(timeout.sysctl));
  // The load balancer may not have created its policies yet.
  for (const Protocol protocol : {Protocol::tcp, Protocol::udp}) {
    for (const FlowTimeout& timeout : extended_timeouts(protocol))
      add_refresh_times(times, timeout.seconds);
  }
  const auto done = muster::nft::read_objects(
      netfilter, NFPROTO_UNSPEC, NFT_MSG_GETOBJ, {}, {},
      [&times](const netlink::Message& object) { add_policy_times(times, object); });
  if (!done) return done.error();
  return times;
}

}  // namespace muster::lb::relay
