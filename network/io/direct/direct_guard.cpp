#include "network/io/direct/direct_guard.hpp"

#include <algorithm>
#include <net/if_arp.h>
#include <netinet/in.h>  // conflicts with the kernel headers if it follows them
#include <vector>

#include <linux/netfilter.h>

#include "base/io/nft/fields.hpp"
#include "base/io/nft/match_writer.hpp"
#include "base/io/nft/owned_table.hpp"
#include "base/io/nft/table_names.hpp"
#include "base/io/nft/tables.hpp"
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

class DirectTable : private nft::MatchWriter {
 public:
  DirectTable(netlink::Writer& out, netlink::Socket& socket, const NodeFile& node, Family family)
      : MatchWriter{out, socket, nft::kDirectTable, family}, node_{node} {}

  void write() {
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

/// Adds the addresses that the kernel's table accepts, if it exists.
void read_senders(netlink::Socket& socket, Family family, std::set<Mac>& macs) {
  (void)nft::dump_set(socket, family, nft::kDirectTable, kSenders, [&](const auto& message) {
    nft::each_element(message, [&](netlink::Bytes element) {
      const netlink::Bytes key = nft::data_of(element, NFTA_SET_ELEM_KEY);
      Mac mac{};
      if (key.size() != mac.size()) return;
      std::ranges::copy(key, mac.begin());
      macs.insert(mac);
    });
  });
}

}  // namespace

Result<std::size_t> DirectGuard::reconcile(netlink::Socket& socket, const NodeFile& node,
                                           const std::optional<DirectSenders>& senders,
                                           bool verify) {
  if (!verify && applied_ == senders) return std::size_t{0};
  const std::vector<Family> families = senders ? families_in_use(node) : std::vector<Family>{};
  if (!senders || senders->is_complete) {
    accepted_.clear();
  } else {
    for (const Family family : families) read_senders(socket, family, accepted_);
  }
  if (senders) accepted_.insert(senders->macs.begin(), senders->macs.end());
  std::vector<nft::Element> elements;
  elements.reserve(accepted_.size());
  for (const Mac& mac : accepted_) elements.push_back({nft::Fields{}.raw(mac), std::nullopt});
  auto changed = nft::reconcile_tables(socket, [&](Family family) {
    if (std::ranges::count(families, family) == 0) return nft::TableSpec{nft::kDirectTable, family};
    return nft::TableSpec{
        nft::kDirectTable, family,
        [&, family](netlink::Writer& out) {
          DirectTable{out, socket, node, family}.write();
        },
        [&, family](netlink::Writer& out) {
          nft::write_elements(out, socket, {nft::kDirectTable, family, kSenders}, false, elements);
        }};
  });
  if (changed) applied_ = senders;
  return changed;
}

}  // namespace muster::network
