#include "base/io/vxlan/source_filter.hpp"

#include <netinet/in.h>  // conflicts with the kernel headers if it follows them
#include <vector>

#include <linux/netfilter.h>

#include "base/io/nft/fields.hpp"

namespace muster::vxlan {
namespace {

constexpr std::int32_t kGuardPriority = -300;  // before conntrack (-200)

}  // namespace

void SourceFilterWriter::write_source_filter() {
  set(kMemberSet, {.key_type = address_type(), .key_size = address_size()});
  prerouting();
  input();
  forward();
  hook("output", NF_INET_LOCAL_OUT, "filter", kGuardPriority);
  rule("output", [this] {
    match_tunnel();
    expression("notrack", [] {});
  });
}

/// Drops packets with a forged member address, and exempts members' packets from conntrack.
void SourceFilterWriter::prerouting() {
  chain("from_member");
  // A container on a bridge, unlike one of muster-cni, can send with a member's address.
  rule("from_member", [this] {
    match_name(NFT_META_IIFKIND, "bridge");
    match_forged_source();
    end(NF_DROP);
  });
  rule("from_member", [this] {
    load_destination(nft::kReg);
    compare(NFT_CMP_EQ, self_.octets());
    expression("notrack", [] {});
  });
  hook("prerouting", NF_INET_PRE_ROUTING, "filter", kGuardPriority);
  rule("prerouting", [this] {
    match_tunnel();
    load_source(nft::kReg);
    must_be_in(kMemberSet);
    jump(NFT_GOTO, "from_member");
  });
}

/// The tunnel's socket receives on every local, broadcast and multicast address, and all of that
/// traffic passes the input hook. Members send only to the node's address; a packet to another
/// address may be a container's, which its node has masqueraded.
void SourceFilterWriter::input() {
  chain("arriving");
  rule("arriving", [this] {
    load_destination(nft::kReg);
    compare(NFT_CMP_NEQ, self_.octets());
    end(NF_DROP);
  });
  rule("arriving", [this] {
    load_source(nft::kReg);
    must_not_be_in(kMemberSet);
    end(NF_DROP);
  });
  hook("input", NF_INET_LOCAL_IN, "filter", kGuardPriority);
  rule("input", [this] {
    match_tunnel();
    jump(NFT_GOTO, "arriving");
  });
}

/// Masquerading would give a forwarded packet this node's address, which other members trust.
void SourceFilterWriter::forward() {
  hook("forward", NF_INET_FORWARD, "filter", kGuardPriority);
  rule("forward", [this] {
    match_tunnel();
    load_destination(nft::kReg);
    must_be_in(kMemberSet);
    load_source(nft::kReg);
    must_not_be_in(kMemberSet);
    end(NF_DROP);
  });
}

/// udp dport PORT
void SourceFilterWriter::match_tunnel() {
  const std::uint8_t port[] = {static_cast<std::uint8_t>(port_ >> 8),
                               static_cast<std::uint8_t>(port_)};
  match_protocol(Protocol::udp);
  payload(NFT_PAYLOAD_TRANSPORT_HEADER, 2, 2, nft::kReg);
  compare(NFT_CMP_EQ, port);
}

void write_members(netlink::Writer& out, netlink::Socket& socket, std::string_view table,
                   Family family, std::span<const IpAddress> members) {
  std::vector<nft::Element> elements;
  elements.reserve(members.size());
  for (const IpAddress& member : members) {
    elements.push_back({nft::Fields{}.address(member), std::nullopt});
  }
  nft::write_elements(out, socket, {table, family, kMemberSet}, false, elements);
}

}  // namespace muster::vxlan
