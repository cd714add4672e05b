#include "lb/io/firewall/outside_clients.hpp"

#include <algorithm>
#include <string>
#include <vector>

#include <linux/netfilter.h>
#include <linux/rtnetlink.h>

#include "base/io/nft/table_writer.hpp"
#include "base/io/nft/tables.hpp"
#include "base/sha1.hpp"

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

  /// The name of `chain` identifies the settings, because older kernels keep no table comment.
  nftables::SchemaCounts write(const std::string& clients, const forward::OutsideClients& outside) {
    table("muster, outside clients of VIPs");
    chain(clients);
    rule(clients, [this] {
      match_local_source();
      end(NF_ACCEPT);
    });
    for (const Prefix& range : outside.containers) {
      rule(clients, [&] {
        load_source(nftables::kReg);
        match_loaded(range);
        end(NF_ACCEPT);
      });
    }
    for (const Prefix& range : outside.clients) {
      rule(clients, [&] {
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
        jump(NFT_GOTO, clients);
      });
    }
    return counts_;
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

std::string clients_chain(const forward::OutsideClients& outside) {
  std::string settings = "schema 1";
  for (const auto* ranges : {&outside.clients, &outside.vips, &outside.containers}) {
    settings += ';';
    for (const Prefix& range : *ranges) settings += range.to_string() + ' ';
  }
  const auto digest = sha1(settings);
  std::uint64_t number = 0;
  for (std::size_t i = 0; i < sizeof number; ++i) number = number << 8U | digest[i];
  return "clients_" + std::to_string(number);
}

/// Returns 1 if it changed the table, and otherwise 0.
Result<std::size_t> reconcile_outside_table(netlink::Socket& socket, const std::string& name,
                                            Family family, const forward::OutsideClients& outside) {
  const auto table = nftables::read_table(socket, family, name);
  if (!table) return table.error();
  if (outside.clients.empty() && !table->there) return std::size_t{0};
  const std::string chain = clients_chain(outside);
  if (!outside.clients.empty() && table->there && table->flags == 0) {
    netlink::Writer unused;
    const auto expected = OutsideTable{unused, socket, name, family}.write(chain, outside);
    const auto rules = nftables::count_rules(socket, family, name);
    const auto chains = nftables::count_chains(socket, family, name, chain);
    if (rules && *rules == expected.rules && chains && *chains == 1) return std::size_t{0};
  }
  netlink::Writer out;
  nftables::begin_batch(out, socket.next_sequence());
  nftables::write_removal(out, socket, name, family);
  if (!outside.clients.empty()) OutsideTable{out, socket, name, family}.write(chain, outside);
  if (const auto done = nftables::commit(socket, out); !done) return done.error();
  return std::size_t{1};
}

}  // namespace

Result<std::size_t> reconcile_outside_clients(std::string_view table,
                                              const forward::OutsideClients& outside) {
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  if (outside.clients.empty() && (!socket || !nftables::is_there(*socket))) return std::size_t{0};
  if (!socket) return socket.error();
  std::size_t changed = 0;
  for (const Family family : {Family::v4, Family::v6}) {
    const auto done = reconcile_outside_table(
        *socket, std::string{table} + "_outside", family,
        {ranges_in_family(outside.clients, family), ranges_in_family(outside.vips, family),
         ranges_in_family(outside.containers, family)});
    if (!done) return done.error();
    changed += *done;
  }
  return changed;
}

}  // namespace muster::lb
