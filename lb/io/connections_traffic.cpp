#include "lb/io/connections_traffic.hpp"

#include <algorithm>
#include <cstring>
#include <netinet/in.h>
#include <utility>

#include <linux/inet_diag.h>
#include <linux/netfilter/nf_conntrack_tcp.h>
#include <linux/netfilter/nfnetlink_conntrack.h>

#include "base/io/cpu_time.hpp"
#include "base/io/netlink.hpp"
#include "base/io/socket_diag.hpp"
#include "base/io/sysctl.hpp"
#include "lb/io/kernel/conntrack.hpp"

namespace muster::lb {
namespace {

/// The pause after a read, as a multiple of the CPU time that the read took.
constexpr int kTrafficPause = 100;

/// The offset of the u32 tcpi_min_rtt in struct tcp_info, whose header conflicts with the C
/// library's.
constexpr std::size_t kMinRttOffset = 148;

constexpr std::uint32_t kEstablished = 1U << 1;  // TCP_ESTABLISHED

std::uint64_t flow_bytes(netlink::Bytes attributes, std::uint16_t direction) {
  const netlink::Bytes counters = netlink::find(attributes, direction).value;
  return netlink::find(counters, CTA_COUNTERS_BYTES).u64_be().value_or(0);
}

bool is_translated(netlink::Bytes attributes, const Endpoint& destination) {
  return destination != flow_end(netlink::find(attributes, CTA_TUPLE_REPLY).value,
                                 destination.address.family(), IPPROTO_TCP, FlowEnd::source);
}

/// Returns the socket's minimum round-trip time in microseconds.
std::optional<std::uint32_t> min_rtt(const diag::InetSocket& socket) {
  const netlink::Bytes info = netlink::find(socket.attributes, INET_DIAG_INFO).value;
  std::uint32_t rtt = 0;
  if (info.size() < kMinRttOffset + sizeof rtt) return std::nullopt;
  std::memcpy(&rtt, info.data() + kMinRttOffset, sizeof rtt);
  if (rtt == ~0U) return std::nullopt;  // not measured yet
  return rtt;
}

}  // namespace

void ByteDeltas::next_reading() {
  before_.swap(now_);
  now_.clear();
  ++readings_;
}

ByteCounts ByteDeltas::update(std::uint32_t flow, const ByteCounts& now) {
  if (now_.size() >= kMaxFlows || !now_.emplace(flow, now).second) return {};
  const auto before = before_.find(flow);
  if (before == before_.end()) return readings_ > 1 ? now : ByteCounts{};
  const ByteCounts& previous = before->second;
  const bool same_flow =
      now.sent >= previous.sent && now.received >= previous.received;  // or the ID was reused
  return same_flow ? ByteCounts{now.sent - previous.sent, now.received - previous.received} : now;
}

/// Returns false if `live_destinations_` is incomplete.
bool TrafficReader::read_flows(const IsVip& is_vip) {
  growth_.next_reading();
  std::set<Vip>& live = live_destinations_.emplace();
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  if (!socket) return false;
  for (const Family family : {Family::v4, Family::v6}) {
    const auto read = each_flow(*socket, family, IPPROTO_TCP, [&](netlink::Bytes attributes) {
      const auto destination = flow_end(netlink::find(attributes, CTA_TUPLE_ORIG).value, family,
                                        IPPROTO_TCP, FlowEnd::destination);
      if (!destination) return;
      const Vip vip{Protocol::tcp, *destination};
      const bool is_known = is_vip(vip);
      if (!is_known && !is_translated(attributes, *destination)) return;
      const std::uint8_t state = conntrack::tcp_info(attributes).state;
      if (state != TCP_CONNTRACK_TIME_WAIT && live.size() <= kMaxLiveDestinations) live.insert(vip);
      if (!is_known) return;
      VipTraffic& traffic = traffic_.vips[vip];
      if (state == TCP_CONNTRACK_ESTABLISHED) ++traffic.open;
      if (!traffic_.counts_bytes) return;
      const ByteCounts delta = growth_.update(
          netlink::find(attributes, CTA_ID).u32().value_or(0),
          {flow_bytes(attributes, CTA_COUNTERS_ORIG), flow_bytes(attributes, CTA_COUNTERS_REPLY)});
      traffic.bytes.sent += delta.sent;
      traffic.bytes.received += delta.received;
    });
    if (!read) return false;
  }
  return live.size() <= kMaxLiveDestinations;
}

void TrafficReader::read_sockets(const IsVip& is_vip) {
  std::map<Vip, std::vector<std::uint32_t>> all;
  (void)diag::each_socket(IPPROTO_TCP, kEstablished, 1U << (INET_DIAG_INFO - 1),
                          [&](const diag::InetSocket& socket) {
                            if (!socket.remote) return;
                            const Vip vip{Protocol::tcp, *socket.remote};
                            if (!is_vip(vip)) return;
                            if (const auto rtt = min_rtt(socket)) all[vip].push_back(*rtt);
                          });
  for (auto& [vip, rtt] : all) {
    const auto middle = rtt.begin() + static_cast<std::ptrdiff_t>(rtt.size() / 2);
    std::nth_element(rtt.begin(), middle, rtt.end());
    traffic_.vips[vip].connect = std::chrono::microseconds{*middle};
  }
}

std::shared_ptr<const Traffic> TrafficReader::read(const IsVip& is_vip,
                                                   const HasNewConnections& has_new_connections) {
  if (Clock::now() < due_) return nullptr;
  const auto cpu_start = thread_cpu_time();
  std::erase_if(traffic_.vips, [&](const auto& entry) { return !is_vip(entry.first); });
  traffic_.counts_bytes = conntrack_sysctl("acct") != 0;
  for (auto& [vip, traffic] : traffic_.vips) {
    traffic = {.bytes = traffic_.counts_bytes ? traffic.bytes : ByteCounts{}};
  }
  if (has_new_connections(std::exchange(last_read_, Clock::now())) || !live_destinations_ ||
      std::ranges::any_of(*live_destinations_, is_vip)) {
    if (!read_flows(is_vip)) live_destinations_.reset();
    read_sockets(is_vip);
  }
  due_ = Clock::now() + std::chrono::ceil<Duration>(thread_cpu_time() - cpu_start) * kTrafficPause;
  return std::make_shared<const Traffic>(traffic_);
}

}  // namespace muster::lb
