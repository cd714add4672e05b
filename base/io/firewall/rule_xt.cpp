#include <algorithm>
#include <cstddef>
#include <netinet/in.h>
#include <utility>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_tables_compat.h>
#include <linux/netfilter/xt_addrtype.h>
#include <linux/netfilter/xt_conntrack.h>
#include <linux/netfilter/xt_multiport.h>
#include <linux/netfilter/xt_tcpudp.h>

#include "base/io/firewall/rule.hpp"

// The iptables match extensions that common host firewalls use to accept traffic.
namespace muster::firewall {
namespace {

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
  unsigned state = 1U << ((packet.is_response ? IP_CT_ESTABLISHED : IP_CT_NEW) + 1);
  if (packet.is_untracked) state = XT_CONNTRACK_STATE_UNTRACKED;
  if (packet.before_dnat) state |= XT_CONNTRACK_STATE_DNAT;
  const IpAddress original = packet.before_dnat ? packet.before_dnat->address : packet.destination;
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
  if (packet.source_port < info.spts[0] || packet.source_port > info.spts[1]) return Match::no;
  if (!packet.port) return Match::maybe;
  return match_if(*packet.port >= info.dpts[0] && *packet.port <= info.dpts[1]);
}

Match match_multiport(const xt_multiport_v1& info, const Packet& packet) {
  const auto port = info.flags == XT_MULTIPORT_SOURCE ? packet.source_port : packet.port;
  if (!port || info.flags == XT_MULTIPORT_EITHER) return Match::maybe;
  const std::size_t count = std::min<std::size_t>(info.count, XT_MULTI_PORTS);
  bool listed = false;
  for (std::size_t i = 0; i < count; ++i) {
    const std::uint16_t first = info.ports[i];
    if (info.pflags[i] != 0 && i + 1 < count) ++i;  // a range takes two entries
    listed = listed || (*port >= first && *port <= info.ports[i]);
  }
  return match_if(listed != (info.invert != 0));
}

}  // namespace

Match evaluate_xt_match(const Expression& match, const Packet& packet) {
  const std::string_view name = match.extension();
  const std::uint32_t revision = match.number(NFTA_MATCH_REV);
  if (name == "conntrack" && revision == 3U) {
    if (const auto info = match.extension_info<xt_conntrack_mtinfo3>())
      return match_conntrack(*info, packet);
  } else if (name == "multiport" && revision == 1U) {
    if (const auto info = match.extension_info<xt_multiport_v1>())
      return match_multiport(*info, packet);
  } else if (name == "addrtype" && revision == 1U && packet.has_local_destination) {
    const auto info = match.extension_info<xt_addrtype_info_v1>();
    if (info && info->source == 0 && info->flags == 0) {
      return match_if((info->dest & XT_ADDRTYPE_LOCAL) != 0);
    }
  } else if (name == "udp") {
    if (const auto info = match.extension_info<xt_udp>()) return match_ports(*info, packet);
  } else if (name == "tcp") {
    if (const auto info = match.extension_info<xt_tcp>()) {
      const bool tests_more = info->flg_mask != 0 || info->option != 0;
      return std::min(match_ports(*info, packet), tests_more ? Match::maybe : Match::yes);
    }
  }
  return Match::maybe;
}

}  // namespace muster::firewall
