#include "lb/io/kernel/tcp_reset.hpp"

#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <netinet/in.h>
#include <optional>
#include <utility>
#include <vector>

#include <linux/inet_diag.h>
#include <linux/netfilter/nfnetlink_conntrack.h>
#include <linux/sock_diag.h>

#include "base/io/conntrack.hpp"
#include "base/io/netlink.hpp"
#include "lb/io/kernel/inet_sockets.hpp"

namespace muster::lb {
namespace {

/// The most sockets, and the most flows, that one call resets per address family.
constexpr std::size_t kMaxResets = 100'000;
/// All states of net/tcp_states.h except TIME_WAIT (6), CLOSE (7) and LISTEN (10).
constexpr std::uint32_t kResettableStates = ~(1U << 6 | 1U << 7 | 1U << 10);

/// The connections that NAT directs to one of the servers.
struct TranslatedFlows {
  std::set<std::pair<Endpoint, Endpoint>> ends;  // the client, and the endpoint that it dialed
  std::vector<std::pair<Family, std::vector<std::uint8_t>>> entries;  // conntrack's attributes
};

/// ENOENT means that the connection has closed in the meantime.
void note_reset_error(const Result<void>& result, TcpResets& resets) {
  if (!result && result.error().value() != ENOENT && !resets.error) resets.error = result.error();
}

TranslatedFlows find_translated_flows(netlink::Socket& socket, const std::set<Endpoint>& servers,
                                      TcpResets& resets) {
  using conntrack::FlowEnd;
  TranslatedFlows flows;
  for (const Family family : {Family::v4, Family::v6}) {
    const auto has_family = [family](const Endpoint& at) { return at.address.family() == family; };
    if (std::ranges::none_of(servers, has_family)) continue;
    const std::size_t limit = flows.entries.size() + kMaxResets;
    const auto collect = [&](netlink::Bytes attributes) {
      const netlink::Bytes original = netlink::find(attributes, CTA_TUPLE_ORIG).value;
      const netlink::Bytes reply = netlink::find(attributes, CTA_TUPLE_REPLY).value;
      const auto server = conntrack::flow_end(reply, family, IPPROTO_TCP, FlowEnd::source);
      if (!server || !servers.contains(*server) || flows.entries.size() >= limit) return;
      const auto client = conntrack::flow_end(original, family, IPPROTO_TCP, FlowEnd::source);
      const auto dialed = conntrack::flow_end(original, family, IPPROTO_TCP, FlowEnd::destination);
      if (!client || !dialed || *dialed == *server) return;
      flows.ends.emplace(*client, *dialed);
      flows.entries.emplace_back(family,
                                 std::vector<std::uint8_t>(attributes.begin(), attributes.end()));
    };
    note_reset_error(conntrack::each_flow(socket, family, IPPROTO_TCP, collect), resets);
  }
  return flows;
}

void destroy_tcp_sockets(netlink::Socket& socket, std::uint8_t family,
                         const std::set<Endpoint>& servers, const TranslatedFlows& flows,
                         TcpResets& resets) {
  inet_diag_req_v2 request{};
  request.sdiag_family = family;
  request.sdiag_protocol = IPPROTO_TCP;
  request.idiag_states = kResettableStates;
  netlink::Writer out;
  out.begin(SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST | NLM_F_DUMP, socket.next_sequence(), request);
  out.end();
  std::vector<inet_diag_sockid> found;
  const auto dumped = socket.request(out.bytes(), [&](const netlink::Message& message) {
    const auto one = message.fixed<inet_diag_msg>();
    if (!one || found.size() >= kMaxResets) return;
    const auto local = diag_endpoint(family, one->id.idiag_src, one->id.idiag_sport);
    const auto remote = diag_endpoint(family, one->id.idiag_dst, one->id.idiag_dport);
    if (!local || !remote) return;
    if (servers.contains(*local) || servers.contains(*remote) ||
        flows.ends.contains({*local, *remote})) {
      found.push_back(one->id);
    }
  });
  if (!dumped && dumped.error().value() != EINTR) note_reset_error(dumped, resets);
  for (const inet_diag_sockid& id : found) {
    request.id = id;  // The ID includes a cookie, so it never matches a newer socket.
    out.clear();
    out.begin(SOCK_DESTROY, NLM_F_REQUEST | NLM_F_ACK, socket.next_sequence(), request);
    out.end();
    const auto destroyed = socket.transact(out.bytes());
    if (destroyed) ++resets.sockets;
    note_reset_error(destroyed, resets);
  }
}

}  // namespace

TcpResets reset_tcp_connections(const std::set<Endpoint>& servers, bool delete_flows) {
  TcpResets resets;
  if (servers.empty()) return resets;
  auto netfilter = netlink::Socket::open(NETLINK_NETFILTER);
  auto diag = netlink::Socket::open(NETLINK_SOCK_DIAG);
  if (!netfilter || !diag) resets.error = !netfilter ? netfilter.error() : diag.error();
  const TranslatedFlows flows =
      netfilter ? find_translated_flows(*netfilter, servers, resets) : TranslatedFlows{};
  // Sockets go first, because their reset segments need the NAT entries to reach the peer.
  for (const std::uint8_t family : {std::uint8_t{AF_INET}, std::uint8_t{AF_INET6}}) {
    if (diag) destroy_tcp_sockets(*diag, family, servers, flows, resets);
  }
  if (!delete_flows) return resets;
  for (const auto& [family, attributes] : flows.entries) {
    const auto deleted = conntrack::delete_flow(*netfilter, family, attributes);
    if (deleted) ++resets.flows;
    note_reset_error(deleted, resets);
  }
  return resets;
}

}  // namespace muster::lb
