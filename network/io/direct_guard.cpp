#include "network/io/direct_guard.hpp"

#include <algorithm>
#include <net/if_arp.h>
#include <vector>

#include <linux/netfilter.h>

#include "base/io/nft/fields.hpp"
#include "base/io/nft/tables.hpp"
#include "network/io/rule_writer.hpp"
#include "network/io/rules.hpp"
#include "network/io/rules_schema.hpp"

namespace muster::network {
namespace {

constexpr const char* kSenders = "senders";
constexpr std::uint32_t kTypeEthernetAddress = 9;  // nft's datatype.h
constexpr std::uint32_t kMacBytes = 6;
constexpr std::int32_t kDirectPriority = -300;  // before conntrack (-200)

/// The digest of the container rules covers the interface and the ranges.
std::string direct_comment(const NodeFile& node) {
  return "direct routes, schema 1; " + table_comment(node);
}

class DirectTable : private OverlayRuleWriter {
 public:
  DirectTable(netlink::Writer& out, netlink::Socket& socket, const NodeFile& node, Family family)
      : OverlayRuleWriter{out, socket, kDirectTable, family}, node_{node} {}

  nft::SchemaCounts write() {
    table(direct_comment(node_));
    set(kSenders, {.key_type = kTypeEthernetAddress, .key_size = kMacBytes});
    chain("unknown_sender");
    const std::vector<Prefix> ranges = cluster_ranges();
    for (const Prefix& source : ranges) {
      for (const Prefix& destination : ranges) {
        rule("unknown_sender", [&] {
          match_source(source);
          match_destination(destination);
          end(NF_DROP);
        });
      }
    }
    hook("prerouting", NF_INET_PRE_ROUTING, "filter", kDirectPriority);
    rule("prerouting", [this] {
      match_name(NFT_META_IIFNAME, node_.direct_interface);
      load_source_mac();
      must_not_be_in(kSenders);
      jump(NFT_GOTO, "unknown_sender");
    });
    return counts_;
  }

 private:
  std::vector<Prefix> cluster_ranges() const {
    std::vector<Prefix> ranges;
    for (const NodeNetwork& network : node_.networks) {
      if (const auto range = v4_ ? network.cluster : network.cluster6) ranges.push_back(*range);
    }
    return ranges;
  }

  /// ether saddr
  void load_source_mac() {
    const std::uint16_t ethernet = ARPHRD_ETHER;
    meta_load(NFT_META_IIFTYPE, nft::kReg);
    compare(NFT_CMP_EQ, {reinterpret_cast<const std::uint8_t*>(&ethernet), sizeof ethernet});
    payload(NFT_PAYLOAD_LL_HEADER, kMacBytes, kMacBytes, nft::kReg);
  }

  const NodeFile& node_;
};

/// Adds or removes the addresses of `macs` that are not in `except`.
void write_senders(netlink::Writer& out, netlink::Socket& socket, Family family, bool removal,
                   const std::set<Mac>& macs, const std::set<Mac>& except) {
  std::vector<nft::Element> elements;
  for (const Mac& mac : macs) {
    if (!except.contains(mac)) elements.push_back({nft::Fields{}.raw(mac), std::nullopt});
  }
  if (elements.empty()) return;
  nft::write_elements(out, socket, {kDirectTable, family, kSenders}, removal, elements);
}

}  // namespace

Result<DirectGuard> DirectGuard::open() {
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  if (!socket) return socket.error();
  return DirectGuard{std::move(*socket)};
}

Result<DirectGuard::TableState> DirectGuard::read(const NodeFile& node, Family family) {
  TableState state;
  const auto table = nft::read_table(socket_, family, kDirectTable);
  if (!table) return table.error();
  if (!table->there) return state;
  const auto listed =
      nft::dump_set(socket_, family, kDirectTable, kSenders, [&](const netlink::Message& message) {
        nft::each_element(message, [&](netlink::Bytes element) {
          const netlink::Bytes key = nft::data_of(element, NFTA_SET_ELEM_KEY);
          Mac mac{};
          std::copy_n(key.begin(), std::min(key.size(), mac.size()), mac.begin());
          state.macs.insert(mac);
        });
      });
  const auto rules = nft::count_rules(socket_, family, kDirectTable);
  if (!rules) return rules.error();
  netlink::Writer unused;
  const nft::SchemaCounts expected = DirectTable{unused, socket_, node, family}.write();
  state.is_current = listed && table->flags == 0 && table->comment == direct_comment(node) &&
                     table->objects == expected.objects && *rules == expected.rules;
  return state;
}

/// Returns 1 if it changed the table, and otherwise 0.
Result<std::size_t> DirectGuard::reconcile_table(const NodeFile& node, Family family,
                                                 const DirectSenders& senders) {
  auto state = read(node, family);
  if (!state) return state.error();
  std::set<Mac>& present = state->macs;
  if (senders.is_complete) {
    accepted_.clear();
  } else {
    accepted_.insert(present.begin(), present.end());
  }
  accepted_.insert(senders.macs.begin(), senders.macs.end());
  if (state->is_current && present == accepted_) return std::size_t{0};
  netlink::Writer out;
  nft::begin_batch(out, socket_.next_sequence());
  if (!state->is_current) {
    nft::write_removal(out, socket_, kDirectTable, family);
    DirectTable{out, socket_, node, family}.write();
    present.clear();
  }
  write_senders(out, socket_, family, true, present, accepted_);
  write_senders(out, socket_, family, false, accepted_, present);
  if (const auto done = nft::commit(socket_, out); !done) return done.error();
  return std::size_t{1};
}

Result<std::size_t> DirectGuard::reconcile(const NodeFile& node,
                                           const std::optional<DirectSenders>& senders,
                                           bool verify) {
  if (!verify && applied_ == senders) return std::size_t{0};
  std::size_t changed = 0;
  if (senders) {
    for (const Family family : families_in_use(node)) {
      const auto done = reconcile_table(node, family, *senders);
      if (!done) return done.error();
      changed += *done;
    }
  } else {
    const auto removed = remove_tables(socket_, kDirectTable);
    if (!removed) return removed;
    changed = *removed;
    accepted_.clear();
  }
  applied_ = senders;
  return changed;
}

}  // namespace muster::network
