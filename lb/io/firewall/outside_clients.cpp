#include "lb/io/firewall/outside_clients.hpp"

#include <algorithm>
#include <netinet/in.h>  // must precede the kernel's headers
#include <string>
#include <vector>

#include <linux/netfilter.h>
#include <linux/rtnetlink.h>

#include "base/io/nft/owned_table.hpp"
#include "base/io/nft/table_writer.hpp"
#include "base/io/nft/tables.hpp"

namespace muster::lb {
namespace {

namespace nftables = muster::nft;

/// After the overlay network (100), which gives connections to containers a source of its own.
constexpr std::int32_t kOutsidePriority = 110;

std::vector<Prefix> ranges_in_family(std::vector<Prefix> ranges, Family family) {
  std::erase_if(ranges, [family](const Prefix& one) { return one.address.family() != family; });
  return ranges;
}

class OutsideTable : private nftables::TableWriter {
 public:
  OutsideTable(netlink::Writer& out, netlink::Socket& socket, std::string_view name, Family family)
      : TableWriter{out, socket, name, family} {}

  void write(const forward::OutsideClients& outside) {
    constexpr const char* kClients = "clients";
    table("muster, outside clients of VIPs");
    chain(kClients);
    rule(kClients, [this] {
      match_local_source();
      end(NF_ACCEPT);
    });
    for (const Prefix& range : outside.containers) {
      rule(kClients, [&] {
        load_source(nftables::kReg);
        match_loaded(range);
        end(NF_ACCEPT);
      });
    }
    for (const Prefix& range : outside.clients) {
      rule(kClients, [&] {
        load_source(nftables::kReg);
        match_loaded(range);
        masquerade();
      });
    }
    hook("postrouting", NF_INET_POST_ROUTING, "nat", kOutsidePriority);
    for (const Prefix& range : outside.vips) {
      rule("postrouting", [&] {
        original(v4_ ? NFT_CT_DST_IP : NFT_CT_DST_IP6, nftables::kReg);
        match_loaded(range);
        jump(NFT_GOTO, kClients);
      });
    }
  }

 private:
  void match_loaded(const Prefix& range) {
    std::vector<std::uint8_t> bits(address_size());
    for (std::size_t bit = 0; bit < range.length; ++bit) {
      bits[bit / 8] = static_cast<std::uint8_t>(bits[bit / 8] | (0x80U >> (bit % 8)));
    }
    mask(bits);
    compare(NFT_CMP_EQ, range.address.octets());
  }

  /// fib saddr type local
  void match_local_source() {
    expression("fib", [this] {
      out_.u32_be(NFTA_FIB_DREG, nftables::kReg);
      out_.u32_be(NFTA_FIB_RESULT, NFT_FIB_RESULT_ADDRTYPE);
      out_.u32_be(NFTA_FIB_FLAGS, NFTA_FIB_F_SADDR);
    });
    const std::uint32_t local = RTN_LOCAL;
    compare(NFT_CMP_EQ, nftables::octets_of(local));
  }
};

}  // namespace

Result<std::size_t> reconcile_outside_clients(std::string_view table,
                                              const forward::OutsideClients& outside) {
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  if (outside.clients.empty() && (!socket || !nftables::is_there(*socket))) return std::size_t{0};
  if (!socket) return socket.error();
  return nftables::reconcile_tables(*socket, [&](Family family) {
    const forward::OutsideClients own{ranges_in_family(outside.clients, family),
                                      ranges_in_family(outside.vips, family),
                                      ranges_in_family(outside.containers, family)};
    nftables::TableSpec spec{std::string{table} + "_outside", family};
    if (own.clients.empty()) return spec;
    spec.structure = [&socket, name = spec.name, family, own](netlink::Writer& out) {
      OutsideTable{out, *socket, name, family}.write(own);
    };
    return spec;
  });
}

}  // namespace muster::lb
