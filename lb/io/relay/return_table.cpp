#include "lb/io/relay/return_table.hpp"

#include <algorithm>
#include <netinet/in.h>

#include "base/io/nft/owned_table.hpp"
#include "base/io/nft/table_names.hpp"
#include "base/io/nft/table_writer.hpp"
#include "base/io/nft/tables.hpp"
#include "base/io/vxlan/source_filter.hpp"

namespace muster::lb::relay {
namespace {

namespace nftables = muster::nft;

/// Leaves 50 s of the lease for a restart.
constexpr Duration kRenewalInterval{kDirectLeaseMilliseconds / 6};
/// Other nodes follow a change within this time. It ends before the first orphan could be reset.
constexpr Duration kViewSettleTime{kOrphanWaitMilliseconds - 1'000};

nftables::Where set_named(std::string name) {
  return {nftables::kReturnTable, Family::v4, std::move(name)};
}

nftables::Fields key_of(const Vip& vip) {
  return service_key(vip);
}

nftables::Fields key_of(const IpAddress& address) {
  return nftables::Fields{}.address(address);
}

/// Returns the elements for the keys in `one` that are not in `other`.
template <class Key>
std::vector<nftables::Element> only_in(const std::set<Key>& one, const std::set<Key>& other) {
  std::vector<nftables::Element> elements;
  for (const Key& key : one) {
    if (!other.contains(key)) elements.push_back({key_of(key), std::nullopt});
  }
  return elements;
}

std::optional<Vip> parse_service(netlink::Bytes key) {
  const auto address = nftables::read_address(key, Family::v4);
  if (!address || key.size() < 6) return std::nullopt;
  const auto port = Port::from(std::uint64_t{key[4]} << 8U | key[5]);
  if (!port) return std::nullopt;
  return Vip{key[0] == IPPROTO_UDP ? Protocol::udp : Protocol::tcp, {*address, *port}};
}

}  // namespace

Result<std::set<IpAddress>> read_addresses(netlink::Socket& netfilter, const char* set) {
  std::set<IpAddress> addresses;
  const auto add = [&addresses](netlink::Bytes element) {
    netlink::Bytes key = nftables::data_of(element, NFTA_SET_ELEM_KEY);
    if (const auto address = nftables::read_address(key, Family::v4)) addresses.insert(*address);
  };
  const auto done =
      nftables::dump_set(netfilter, Family::v4, nftables::kReturnTable, set,
                         [&add](const auto& message) { nftables::each_element(message, add); });
  if (!done) return done.error();
  return addresses;
}

std::optional<std::set<Vip>> ReturnTables::read_services(const char* set) {
  const auto table = nftables::read_table(socket_, Family::v4, nftables::kReturnTable);
  if (!table || !table->there) return std::nullopt;
  std::set<Vip> services;
  const auto add = [&services](netlink::Bytes element) {
    if (const auto vip = parse_service(nftables::data_of(element, NFTA_SET_ELEM_KEY)))
      services.insert(*vip);
  };
  const auto done =
      nftables::dump_set(socket_, Family::v4, nftables::kReturnTable, set,
                         [&add](const auto& message) { nftables::each_element(message, add); });
  return done ? std::optional{std::move(services)} : std::nullopt;
}

ReturnTables::BucketsByAddress ReturnTables::rank_changed(const Wanted& wanted,
                                                          const NextHopMap& next_hops) const {
  const auto hop_to = [&next_hops](const std::optional<IpAddress>& node) {
    return node ? std::optional{next_hops.at(*node)} : std::nullopt;
  };
  BucketsByAddress changed;
  for (const auto& [address, nodes] : wanted.plan.rankings) {
    if (applied_ && applied_->settings.self == wanted.settings.self) {
      const auto known = applied_->plan.rankings.find(address);
      if (known != applied_->plan.rankings.end() && known->second == nodes) continue;
    }
    Buckets& buckets = changed[address];
    buckets.reserve(kReturnBuckets);
    for (const BucketRoute& route : route_buckets(nodes, wanted.settings.self)) {
      buckets.push_back({hop_to(route.first), hop_to(route.following)});
    }
  }
  return changed;
}

void ReturnTables::write_changes(netlink::Writer& out, const Wanted& before, const Wanted& after) {
  const auto write = [&](const char* set, const auto& old_keys, const auto& new_keys) {
    nftables::write_elements(out, socket_, set_named(set), true, only_in(old_keys, new_keys));
    nftables::write_elements(out, socket_, set_named(set), false, only_in(new_keys, old_keys));
  };
  write(vxlan::kMemberSet, before.members, after.members);
  write(kSenderSet, before.senders, after.senders);
  write(kServiceSet, before.plan.services, after.plan.services);
  write(kServedSet, before.plan.served, after.plan.served);
}

/// An empty `before` stands for empty maps.
void ReturnTables::write_buckets(netlink::Writer& out, const IpAddress& address,
                                 const Buckets& before, const Buckets& after) {
  for (const Hop hop : {Hop::first, Hop::following}) {
    const auto index = static_cast<std::size_t>(hop);
    std::vector<nftables::Element> removed;
    std::vector<nftables::Element> added;
    for (std::uint32_t bucket = 0; bucket < after.size(); ++bucket) {
      const std::optional<IpAddress> old_hop =
          before.empty() ? std::nullopt : before[bucket][index];
      const std::optional<IpAddress>& new_hop = after[bucket][index];
      if (old_hop == new_hop) continue;
      if (old_hop) removed.push_back({nftables::Fields{}.host(bucket), std::nullopt});
      if (new_hop) added.push_back({nftables::Fields{}.host(bucket), key_of(*new_hop)});
    }
    nftables::write_elements(out, socket_, set_named(bucket_map(hop, address)), true, removed);
    nftables::write_elements(out, socket_, set_named(bucket_map(hop, address)), false, added);
  }
}

Result<void> ReturnTables::update_elements(const Wanted& wanted, const BucketsByAddress& changed) {
  netlink::Writer out;
  nftables::begin_batch(out, socket_.next_sequence());
  const std::size_t empty_size = out.size();
  write_changes(out, *applied_, wanted);
  for (const auto& [address, buckets] : changed)
    write_buckets(out, address, buckets_.at(address), buckets);
  return out.size() == empty_size ? Result<void>{} : nftables::commit(socket_, out);
}

Result<void> ReturnTables::compare_tables(const Wanted& wanted) {
  const auto done = nftables::reconcile_tables(socket_, [&](Family family) {
    nftables::TableSpec spec{nftables::kReturnTable, family};
    if (family == Family::v6) {
      spec.structure = [this](netlink::Writer& out) { write_ipv6_table(out, socket_); };
      return spec;
    }
    spec.structure = [&](netlink::Writer& out) {
      write_return_table(out, socket_, wanted.settings);
    };
    spec.elements = [&](netlink::Writer& out) {
      write_changes(out, {wanted.settings, {}, {}}, wanted);
      for (const auto& [address, buckets] : buckets_) write_buckets(out, address, {}, buckets);
    };
    return spec;
  });
  return done ? Result<void>{} : done.error();
}

/// Replaces the elements of a set whose elements expire.
Result<void> ReturnTables::replace_elements(const char* set, const std::set<Vip>& services) {
  netlink::Writer out;
  nftables::begin_batch(out, socket_.next_sequence());
  nftables::begin(out, NFT_MSG_DELSETELEM, 0, socket_.next_sequence(),
                  nftables::nf_family(Family::v4));
  out.text(NFTA_SET_ELEM_LIST_TABLE, nftables::kReturnTable);
  out.text(NFTA_SET_ELEM_LIST_SET, set);
  out.end();
  nftables::write_elements(out, socket_, set_named(set), false, only_in(services, {}));
  return nftables::commit(socket_, out);
}

Result<void> ReturnTables::reconcile(const Wanted& wanted, const NextHopMap& next_hops, bool verify,
                                     TimePoint now) {
  BucketsByAddress changed = rank_changed(wanted, next_hops);
  const bool is_updated = !verify && applied_ && applied_->settings == wanted.settings &&
                          update_elements(wanted, changed);
  const bool has_new_ranking = !changed.empty() || !is_updated;
  const bool must_renew = !is_updated || applied_->plan.direct != wanted.plan.direct ||
                          (!wanted.plan.direct.empty() && now >= renewed_at_ + kRenewalInterval);
  applied_.reset();
  for (auto& [address, buckets] : changed) buckets_[address] = std::move(buckets);
  std::erase_if(buckets_, [&wanted](const auto& entry) {
    return !wanted.plan.rankings.contains(entry.first);
  });
  if (!is_updated) {
    if (const auto done = compare_tables(wanted); !done) return done;
  }
  if (must_renew) {
    for (const char* set : kDirectSets) {
      if (const auto done = replace_elements(set, wanted.plan.direct); !done) return done;
    }
    renewed_at_ = now;
  }
  // While views differ, packets of live connections can reach the last node. Unless it forgets
  // them, the next change would reset those connections.
  if (has_new_ranking || (forget_orphans_at_ && now >= *forget_orphans_at_)) {
    if (const auto done = replace_elements(kOrphanSet, {}); !done) return done;
    forget_orphans_at_ =
        has_new_ranking ? std::optional<TimePoint>{now + kViewSettleTime} : std::nullopt;
  }
  applied_ = wanted;
  return {};
}

TimePoint ReturnTables::next_due() const {
  const bool has_lease = applied_ && !applied_->plan.direct.empty();
  return std::min(has_lease ? TimePoint{renewed_at_ + kRenewalInterval} : TimePoint::max(),
                  forget_orphans_at_.value_or(TimePoint::max()));
}

}  // namespace muster::lb::relay
