#include <algorithm>
#include <cstddef>
#include <cstring>
#include <netinet/in.h>
#include <utility>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_tables_compat.h>
#include <linux/netfilter/xt_addrtype.h>
#include <linux/netfilter/xt_conntrack.h>
#include <linux/netfilter/xt_multiport.h>
#include <linux/netfilter/xt_tcpudp.h>

#include "network/io/firewall/firewall_rule.hpp"

// The iptables match extensions that common host firewalls use to accept traffic.
namespace muster::network::firewall {
namespace {

template <class Info>
std::optional<Info> xt_info(netlink::Bytes data) {
  const netlink::Bytes bytes = netlink::find(data, NFTA_MATCH_INFO).value;
  if (bytes.size() < sizeof(Info)) return std::nullopt;
  Info info{};
  std::memcpy(&info, bytes.data(), sizeof info);
  return info;
}

Match match_if(bool condition) {
  return condition ? Match::yes : Match::no;
}

bool is_in_masked(const IpAddress& address, const nf_inet_addr& range, const nf_inet_addr& mask) {
  const auto* const range_bytes = reinterpret_cast<const std::uint8_t*>(&range);
  const auto* const mask_bytes = reinterpret_cast<const std::uint8_t*>(&mask);
  const auto bytes = address.octets();
  for (std::size_t i = 0; i < bytes.size(); ++i) {
    if (((bytes[i] ^ range_bytes[i]) & mask_bytes[i]) != 0) return false;
  }
  return true;
}

Match match_conntrack(const xt_conntrack_mtinfo3& info, const Packet& packet) {
  constexpr unsigned kNew = 1U << (IP_CT_NEW + 1);
  unsigned state = packet.tracked ? kNew : XT_CONNTRACK_STATE_UNTRACKED;
  if (packet.is_response) state = XT_CONNTRACK_STATE_BIT(IP_CT_ESTABLISHED);
  if (packet.before_dnat) state |= XT_CONNTRACK_STATE_DNAT;
  const IpAddress original = packet.before_dnat.value_or(packet.destination);
  const std::pair<unsigned, bool> tests[] = {
      {XT_CONNTRACK_STATE, (info.state_mask & state) != 0},
      {XT_CONNTRACK_ORIGSRC, is_in_masked(packet.source, info.origsrc_addr, info.origsrc_mask)},
      {XT_CONNTRACK_ORIGDST, is_in_masked(original, info.origdst_addr, info.origdst_mask)},
      {XT_CONNTRACK_REPLSRC,
       is_in_masked(packet.destination, info.replsrc_addr, info.replsrc_mask)},
      {XT_CONNTRACK_REPLDST, is_in_masked(packet.source, info.repldst_addr, info.repldst_mask)}};
  unsigned untested = info.match_flags & ~unsigned{XT_CONNTRACK_STATE_ALIAS};
  for (const auto& [flag, holds] : tests) {
    if (packet.is_response && flag != XT_CONNTRACK_STATE) continue;
    if ((untested & flag) != 0 && holds == ((info.invert_flags & flag) != 0)) return Match::no;
    untested &= ~flag;
  }
  return untested == 0 ? Match::yes : Match::maybe;
}

/// For xt_tcp and xt_udp.
template <class Info>
Match match_ports(const Info& info, const Packet& packet) {
  if (info.invflags != 0) return Match::maybe;
  const auto& client = packet.is_response ? info.dpts : info.spts;
  const auto& server = packet.is_response ? info.spts : info.dpts;
  if (kSourcePort < client[0] || kSourcePort > client[1]) return Match::no;
  if (!packet.port) return Match::maybe;
  return match_if(*packet.port >= server[0] && *packet.port <= server[1]);
}

Match match_multiport(const xt_multiport_v1& info, const Packet& packet) {
  const int server_side = packet.is_response ? XT_MULTIPORT_SOURCE : XT_MULTIPORT_DESTINATION;
  if (!packet.port || info.flags != server_side) return Match::maybe;
  const std::size_t count = std::min<std::size_t>(info.count, XT_MULTI_PORTS);
  bool listed = false;
  for (std::size_t i = 0; i < count; ++i) {
    const std::uint16_t first = info.ports[i];
    if (info.pflags[i] != 0 && i + 1 < count) ++i;  // a range takes two entries
    listed = listed || (*packet.port >= first && *packet.port <= info.ports[i]);
  }
  return match_if(listed != (info.invert != 0));
}

}  // namespace

Match evaluate_xt_match(netlink::Bytes data, const Packet& packet) {
  const std::string_view name = netlink::find(data, NFTA_MATCH_NAME).text();
  const auto revision = netlink::find(data, NFTA_MATCH_REV).u32_be();
  if (name == "comment") return Match::yes;
  if (name == "conntrack" && revision == 3U) {
    if (const auto info = xt_info<xt_conntrack_mtinfo3>(data))
      return match_conntrack(*info, packet);
  } else if (name == "multiport" && revision == 1U) {
    if (const auto info = xt_info<xt_multiport_v1>(data)) return match_multiport(*info, packet);
  } else if (name == "addrtype" && revision == 1U && packet.has_local_destination) {
    const auto info = xt_info<xt_addrtype_info_v1>(data);
    if (info && info->source == 0 && info->flags == 0) {
      return match_if((info->dest & XT_ADDRTYPE_LOCAL) != 0);
    }
  } else if (name == "udp") {
    if (const auto info = xt_info<xt_udp>(data)) return match_ports(*info, packet);
  } else if (name == "tcp") {
    if (const auto info = xt_info<xt_tcp>(data)) {
      const bool tests_more = info->flg_mask != 0 || info->option != 0;
      return std::min(match_ports(*info, packet), tests_more ? Match::maybe : Match::yes);
    }
  }
  return Match::maybe;
}

}  // namespace muster::network::firewall
