#include "lb/io/relay/blocking_tables.hpp"

#include <netinet/in.h>  // must precede the kernel's headers

#include <linux/netfilter.h>

#include "base/io/nft/fields.hpp"
#include "lb/core/direct_return.hpp"
#include "lb/io/relay/return_writer.hpp"

namespace muster::lb::relay {
namespace {

namespace nftables = muster::nft;

/// Its names differ from those of ReturnTable, in case another thread has just restored that.
class HoldingTable : private ReturnWriter {
 public:
  HoldingTable(netlink::Writer& out, netlink::Socket& socket, Family family)
      : ReturnWriter{out, socket, family} {}

  void write(const std::vector<IpAddress>& addresses) {
    constexpr std::uint64_t kHoldMilliseconds = 10'000;  // ends the hold if the repair fails
    table("muster direct return, during a repair");
    dynamic_set("held", {.key_type = address_type(), .key_size = address_size()}, kHoldMilliseconds,
                kMaxDirectServices);
    std::vector<nftables::Element> elements;
    elements.reserve(addresses.size());
    for (const IpAddress& address : addresses)
      elements.push_back({nftables::Fields{}.address(address), std::nullopt});
    nftables::write_elements(out_, socket_, {name_, v4_ ? Family::v4 : Family::v6, "held"}, false,
                             elements);
    hook("hold", NF_INET_PRE_ROUTING, "filter", kRelayPriority);
    rule("hold", [this] {
      match_name(NFT_META_IIFNAME, kReturnDevice);
      end(NF_DROP);
    });
    rule("hold", [this] {
      match_tcp_flags(kAck, kAck);
      match_new();
      load_destination(nftables::kReg);
      must_be_in("held");
      end(NF_DROP);
    });
  }
};

class Ipv6BlockingTable : private ReturnWriter {
 public:
  Ipv6BlockingTable(netlink::Writer& out, netlink::Socket& socket)
      : ReturnWriter{out, socket, Family::v6} {}

  void write() {
    table(kReturnComment);
    hook("relay", NF_INET_PRE_ROUTING, "filter", kRelayPriority);
    rule("relay", [this] {
      match_name(NFT_META_IIFNAME, kReturnDevice);
      end(NF_DROP);
    });
  }
};

}  // namespace

void write_holding_table(netlink::Writer& out, netlink::Socket& socket, Family family,
                         const std::vector<IpAddress>& addresses) {
  HoldingTable{out, socket, family}.write(addresses);
}

void write_ipv6_blocking_table(netlink::Writer& out, netlink::Socket& socket) {
  Ipv6BlockingTable{out, socket}.write();
}

}  // namespace muster::lb::relay
