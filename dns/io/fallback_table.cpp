#include "dns/io/fallback_table.hpp"

#include <algorithm>
#include <array>
#include <netinet/in.h>  // must precede the kernel's headers
#include <vector>

#include <linux/netfilter.h>

#include "base/io/nft/match_writer.hpp"
#include "base/io/nft/notes.hpp"
#include "base/io/nft/owned_table.hpp"
#include "base/io/nft/table_names.hpp"
#include "base/io/nft/tables.hpp"
#include "dns/io/bypass_table.hpp"

namespace muster::dns {
namespace {

/// The ports and the DNS ID of each recent query to muster. musl's copies have the same ones,
/// whereas other resolvers use a new socket for the next server.
constexpr const char* kQuerySet = "queries";
constexpr std::uint32_t kPortsSize = 4;
constexpr std::uint32_t kIdOffset = 8;  // from the start of the UDP header
constexpr std::uint32_t kIdSize = 2;
/// Covers a client that is preempted between two copies.
constexpr std::uint64_t kQueryMilliseconds = 200;
/// The kernel frees expired elements once a second. The copies of further queries pass.
constexpr std::uint32_t kMaxRecordedQueries = 1U << 18U;
/// Before conntrack (-200), so that a dropped copy needs no entry.
constexpr std::int32_t kFallbackPriority = -300;

/// Describes `typeof @th,0,32 . @th,64,16`, without which `nft` cannot load its own listing.
std::vector<std::uint8_t> query_set_notes() {
  constexpr std::uint32_t kPayloadExpression = 7;
  constexpr std::uint32_t kConcatExpression = 13;
  constexpr std::uint32_t kTransportHeader = 3;
  const auto describe = [](std::uint32_t expression, const nft::Notes& details) {
    return nft::Notes{}.number(0, expression).note(1, details.bytes()).bytes();
  };
  const auto raw_field = [&describe](std::uint32_t offset, std::uint32_t size) {
    nft::Notes field;  // it has no protocol and no field name
    field.number(0, 0).number(1, 0).number(2, kTransportHeader);
    return describe(kPayloadExpression, field.number(3, 8 * offset).number(4, 8 * size));
  };
  nft::Notes fields;
  fields.note(0, raw_field(0, kPortsSize)).note(1, raw_field(kIdOffset, kIdSize));
  return nft::Notes{}.number(0, 0).note(3, describe(kConcatExpression, fields)).bytes();
}

/// An `inet` table, because muster and a fallback can have different address families.
class FallbackTable : private nft::MatchWriter {
 public:
  FallbackTable(netlink::Writer& out, netlink::Socket& socket, const FallbackSetup& setup,
                std::span<const Prefix> recursion_from)
      : MatchWriter{out, socket, nft::kDnsTable, Family::v4},
        setup_{setup},
        recursion_from_{recursion_from} {
    family_ = nft::TableFamily::inet().number();
  }

  void write() {
    table("muster, parallel DNS queries to fallback servers");
    dynamic_set(kQuerySet,
                {.key_type = nft::concat(nft::kTypeInteger, nft::kTypeInteger),
                 .key_size = 8,
                 .notes = query_set_notes()},
                kQueryMilliseconds, kMaxRecordedQueries);
    host_chains();
    if (!std::ranges::all_of(setup_.own, &IpAddress::is_loopback)) container_chains();
  }

 private:
  /// A query is recorded when it is sent, because a busy kernel can defer its delivery until after
  /// the copies have left. If the kernel then refuses the query, the record is deleted.
  void host_chains() {
    chain("host_query");
    for (const IpAddress& address : setup_.own) record_queries("host_query", address, [] {});
    drop_copies("host_query");
    hook("output", NF_INET_LOCAL_OUT, "filter", kFallbackPriority);
    rule("output", [this] {
      match_dns_query();
      jump(NFT_GOTO, "host_query");
    });
    for (const Family family : {Family::v4, Family::v6}) {
      if (!std::ranges::contains(setup_.own, family, &IpAddress::family)) continue;
      rule("output", [&] { forget_refused_query(family); });
    }
  }

  /// Bridged containers copy the host's servers, unless they are loopback addresses. The kernel
  /// limits the rate of its refusals to containers, so these rules look for the socket instead.
  void container_chains() {
    chain("container_query");
    for (const IpAddress& address : setup_.own) {
      for (const Prefix& clients : recursion_from_) {
        if (clients.address.family() != address.family()) continue;
        record_queries("container_query", address, [&] {
          match_source(clients);
          match_open_socket();
        });
      }
    }
    drop_copies("container_query");
    hook("prerouting", NF_INET_PRE_ROUTING, "filter", kFallbackPriority);
    rule("prerouting", [this] {
      match_dns_query();
      match_name(NFT_META_IIFNAME, "lo", NFT_CMP_NEQ);
      jump(NFT_GOTO, "container_query");
    });
  }

  /// Records the queries to one of muster's addresses that also satisfy `match`.
  template <class Match>
  void record_queries(std::string_view name, const IpAddress& address, Match match) {
    rule(name, [&] {
      match_server(address);
      match();
      load_query_key(0);
      dynset(kQuerySet, NFT_DYNSET_OP_UPDATE);
      end(NF_ACCEPT);
    });
  }

  void drop_copies(std::string_view name) {
    for (const IpAddress& address : setup_.fallbacks) {
      rule(name, [&] {
        match_server(address);
        load_query_key(0);
        must_be_in(kQuerySet);
        expression("counter", [] {});
        end(NF_DROP);
      });
    }
  }

  /// The message "destination unreachable" quotes the query after its own header and the IP header.
  void forget_refused_query(Family family) {
    constexpr std::uint32_t kIcmpHeaderSize = 8;
    const bool is_v4 = family == Family::v4;
    const std::uint8_t unreachable = is_v4 ? 3 : 1;
    match_meta(NFT_META_L4PROTO, is_v4 ? std::uint8_t{IPPROTO_ICMP} : std::uint8_t{IPPROTO_ICMPV6});
    payload(NFT_PAYLOAD_TRANSPORT_HEADER, 0, 1, nft::kReg);
    compare(NFT_CMP_EQ, {&unreachable, 1});
    load_query_key(kIcmpHeaderSize + (is_v4 ? 20 : 40));
    dynset(kQuerySet, NFT_DYNSET_OP_DELETE);
  }

  void load_query_key(std::uint32_t udp_offset) {
    payload(NFT_PAYLOAD_TRANSPORT_HEADER, udp_offset, kPortsSize, nft::kReg);
    payload(NFT_PAYLOAD_TRANSPORT_HEADER, udp_offset + kIdOffset, kIdSize, nft::kReg + 1);
  }

  /// udp dport 53
  void match_dns_query() {
    match_meta(NFT_META_L4PROTO, IPPROTO_UDP);
    payload(NFT_PAYLOAD_TRANSPORT_HEADER, 2, 2, nft::kReg);
    compare(NFT_CMP_EQ, std::array<std::uint8_t, 2>{0, 53});
  }

  void match_server(const IpAddress& address) {
    match_meta(NFT_META_NFPROTO, nft::nf_family(address.family()));
    v4_ = address.is_v4();  // selects the header for the next load
    load_destination(nft::kReg);
    compare(NFT_CMP_EQ, address.octets());
  }

  /// socket transparent 0
  void match_open_socket() {
    expression("socket", [this] {
      out_.u32_be(NFTA_SOCKET_KEY, NFT_SOCKET_TRANSPARENT);
      out_.u32_be(NFTA_SOCKET_DREG, nft::kReg);
    });
    compare(NFT_CMP_EQ, std::array<std::uint8_t, 1>{0});
  }

  void match_meta(std::uint32_t key, std::uint8_t value) {
    meta_load(key, nft::kReg);
    compare(NFT_CMP_EQ, {&value, 1});
  }

  const FallbackSetup& setup_;
  std::span<const Prefix> recursion_from_;
};

}  // namespace

Result<std::size_t> reconcile_fallback_table(const FallbackSetup& setup,
                                             std::span<const Prefix> recursion_from) {
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  if (setup.empty() && (!socket || !nft::is_there(*socket))) return std::size_t{0};
  if (!socket) return socket.error();
  nft::TableSpec spec{nft::kDnsTable, nft::TableFamily::inet()};
  if (!setup.empty()) {
    spec.structure = [&](netlink::Writer& out) {
      FallbackTable{out, *socket, setup, recursion_from}.write();
    };
  }
  const auto change = nft::reconcile_table(*socket, spec);
  if (!change) return change.error();
  return std::size_t{*change == nft::TableChange::none ? 0U : 1U};
}

Result<std::size_t> remove_dns_tables() {
  const auto changed = reconcile_fallback_table({});
  if (!changed) return changed.error();
  const auto removed = remove_bypass_tables();
  if (!removed) return removed.error();
  return *changed + *removed;
}

}  // namespace muster::dns
