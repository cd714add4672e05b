#include <algorithm>
#include <cerrno>
#include <utility>

#include "lb/core/kinds.hpp"
#include "lb/io/kernel/conntrack.hpp"
#include "lb/io/nft/address_vips.hpp"
#include "lb/io/nft/affinity.hpp"
#include "lb/io/nft/counted_vips.hpp"
#include "lb/io/nft/elements.hpp"
#include "lb/io/nft/link.hpp"
#include "lb/io/nft/rule_repair.hpp"
#include "lb/io/nft/shared_state.hpp"
#include "lb/io/nft/slot_reader.hpp"

namespace muster::lb {
namespace {

constexpr int kMaxReads = 6;
/// Reading a slot by key costs about this many times as much as its share of a small dump.
constexpr std::size_t kLookupCost = 4;

/// Returns true if the sets `used_*` still contain every VIP that was used since this read.
bool is_recent(const ActiveVips& read) {
  return read.time > Clock::now() - nft::kUsedTimeout / 2;
}

class NftReader final : public DriverReader {
 public:
  NftReader(std::shared_ptr<NftSharedState> shared, netlink::Socket socket,
            std::optional<Vip> only_vip)
      : shared_{std::move(shared)}, socket_{std::move(socket)}, only_vip_{only_vip} {}

  Result<KernelState> read() override;
  Result<std::vector<SlotCount>> read_counts() override;
  std::vector<SlotCount> take_removed_counts() override {
    const std::scoped_lock lock{shared_->removed_mutex};
    return shared_->removed.take();
  }
  bool may_have_connected_since(TimePoint time) override;
  Result<ConnectionSamples> sample_connections() override {
    auto samples = nft::sample_connections(socket_, shared_->config.table);
    if (!samples) return abandon_response(samples.error());
    return samples;
  }
  Result<std::size_t> flush_udp(const StaleJudge& judge) override;
  Result<std::size_t> flush_untranslated_tcp(const std::vector<Vip>& vips) override {
    return lb::flush_untranslated_tcp(socket_, vips);
  }
  Result<std::size_t> forget_clients(const StaleJudge& judge) override {
    return nft::forget_clients(socket_, shared_->config.table, judge);
  }
  std::optional<Result<ForwardOutcome>> keep_own_forward(const forward::Acceptance&) override {
    return std::nullopt;
  }

 private:
  Result<KernelState> read_tables();
  Result<KernelState> read_elements();
  Result<void> read_sets(Family family, nft::ElementReader& elements);
  bool add_used_vips();
  /// Returns `error` after it has discarded the rest of the response.
  ErrorCode abandon_response(ErrorCode error) {
    socket_.drain();
    return error;
  }

  std::shared_ptr<NftSharedState> shared_;
  netlink::Socket socket_;
  std::optional<Vip> only_vip_;
  bool was_read_ = false;
  ActiveVips counted_;  // the VIPs whose slots may have counted anything
  std::map<Family, ActiveVips> udp_listings_;
};

Result<void> NftReader::read_sets(Family family, nft::ElementReader& elements) {
  const auto reader_of = [&elements, family](const std::string& name) {
    return [&elements, family, name](const auto& message) { elements.read(message, family, name); };
  };
  std::vector<std::string> names{std::string{nft::kHairpinSet}};
  for (const Protocol protocol : kProtocols) {
    const nft::SlotMap map{shared_->config.table, family, protocol};
    const auto on_vips = reader_of(nft::set_name(nft::Set::vips, protocol));
    const auto on_slots = reader_of(nft::set_name(nft::Set::slots, protocol));
    const auto access = only_vip_
                            ? nft::read_vip_and_slots(socket_, map, *only_vip_, on_vips, on_slots)
                            : nft::read_vips_and_slots(socket_, map, on_vips, on_slots);
    if (!access) return access.error();
    if (*access == nft::SlotAccess::lookup) ++shared_->lookup_reads;
    names.push_back(nft::set_name(nft::Set::refused, protocol));
    names.push_back(nft::classes_name(protocol));
  }
  for (const std::string& name : names) {
    const bool is_needed = !only_vip_ || name == nft::classes_name(only_vip_->protocol);
    const auto done =
        is_needed ? nft::dump_set(socket_, family, shared_->config.table, name, reader_of(name))
                  : nft::check_set_exists(socket_, family, shared_->config.table, name);
    if (!done) return done.error();
  }
  return {};
}

bool has_all_classes(const KernelState& state) {
  return std::ranges::all_of(state.vips, [&state](const auto& entry) {
    const auto& [vip, applied] = entry;
    return !applied.selector ||
           state.classes.contains({vip.endpoint.address.family(), vip.protocol, *applied.selector});
  });
}

Result<KernelState> NftReader::read_tables() {
  KernelState other{.schema = KernelState::Schema::other};
  nft::ElementReader elements;
  std::size_t there = 0;
  for (const Family family : kFamilies) {
    const auto table = nft::read_table(socket_, family, shared_->config.table);
    if (!table) return table.error();
    if (!table->there) continue;
    ++there;
    if (table->comment != nft::schema_comment(shared_->schema_of(family))) return other;
    const auto read = read_sets(family, elements);
    if (!read && read.error().value() == ENOENT) return other;
    if (!read) return read.error();
  }
  if (there == 0) return KernelState{};
  // plan() cannot remove elements that muster would never write.
  KernelState state{.schema = KernelState::Schema::current};
  const bool intact = there == kFamilies.size() && elements.strange() == 0 &&
                      elements.finish(state) && has_all_classes(state);
  if (!intact) return other;
  for (const Family family : kFamilies) {
    if (!nft::has_outside_ports(socket_, shared_->schema_of(family), state.vips)) return other;
    if (only_vip_) continue;
    const auto read = nft::read_counted_vips(socket_, shared_->schema_of(family), state);
    if (!read) return read.error();
  }
  return state;
}

/// Returns true if each VIP has all of its slots, and each slot has a VIP.
bool is_whole(const KernelState& state) {
  return std::all_of(state.vips.begin(), state.vips.end(), [](const auto& entry) {
    const Applied& applied = entry.second;
    const std::size_t size = applied.selector ? applied.selector->size : 0;
    return applied.slots.size() == size &&
           std::all_of(applied.slots.begin(), applied.slots.end(),
                       [](const auto& slot) { return slot.has_value(); });
  });
}

/// The kernel rehashes a grown map in the background, and a concurrent dump silently omits
/// elements. Dumps therefore repeat until two match.
///
/// The first read delays the start, so one dump is enough if it is consistent: VIPs and slots are
/// in different maps, so an omission would show. The next comparison reads again.
///
/// Lookups omit nothing, so a table that is large enough for them is read only once.
Result<KernelState> NftReader::read_elements() {
  const std::uint64_t earlier_lookups = shared_->lookup_reads;
  auto state = read_tables();
  const auto was_dumped = [&] { return state && shared_->lookup_reads == earlier_lookups; };
  if (!std::exchange(was_read_, true) && was_dumped() && is_whole(*state)) return state;
  for (int reads = 1; reads < kMaxReads && was_dumped(); ++reads) {
    const auto previous = std::exchange(state, read_tables());
    if (state && state->schema == previous->schema && state->vips == previous->vips) break;
  }
  if (!state) return abandon_response(state.error());
  state->is_confirmed = true;
  return state;
}

Result<KernelState> NftReader::read() {
  // Another program may have changed the sets `used_*` or their rules.
  counted_.time = TimePoint::min();
  udp_listings_.clear();
  shared_->minimal_events = shared_->allows_minimal_events();
  const TimePoint start = Clock::now();
  std::size_t repaired = 0;
  bool needs_replacement = false;
  for (const Family family : kFamilies) {
    const auto change =
        nft::repair_rules(socket_, shared_->schema_of(family), shared_->config.check_only);
    if (!change) return abandon_response(change.error());
    needs_replacement = needs_replacement || *change == nft::TableChange::table;
    if (*change == nft::TableChange::elements || *change == nft::TableChange::rules) ++repaired;
  }
  auto state = read_elements();
  if (!state) return state;
  if (needs_replacement && state->schema == KernelState::Schema::current) {
    return KernelState{.schema = KernelState::Schema::other};
  }
  state->repaired_tables = repaired;
  if (state->schema != KernelState::Schema::other) counted_ = {.time = start};
  for (const auto& [vip, counts] : state->connections) {
    if (std::ranges::max(counts) > 0) counted_.vips.insert(vip);
  }
  return state;
}

/// Adds the sets `used_*` to `counted_`. Returns false if VIPs may still be missing from it.
bool NftReader::add_used_vips() {
  for (const Family family : kFamilies) {
    for (const Protocol protocol : kProtocols) {
      const auto done = nft::dump_set(
          socket_, family, shared_->config.table, nft::set_name(nft::Set::used, protocol),
          [&](const auto& message) { nft::read_vips(message, family, protocol, counted_.vips); });
      if (done) continue;
      socket_.drain();
      return false;
    }
  }
  return is_recent(counted_);
}

/// A node uses few of a large cluster's VIPs, so this usually reads only their slots.
Result<std::vector<SlotCount>> NftReader::read_counts() {
  const TimePoint start = Clock::now();
  const bool knows_used_vips = add_used_vips();
  std::erase_if(counted_.vips, [this](const Vip& vip) { return shared_->config.is_probe(vip); });
  const bool by_key = knows_used_vips && counted_.vips.size() * kLookupCost <= shared_->vip_count;
  std::vector<SlotCount> counts;
  for (const Family family : kFamilies) {
    for (const Protocol protocol : kProtocols) {
      const nft::SlotMap map{shared_->config.table, family, protocol};
      const auto add = [&](const auto& slots) {
        nft::read_counts(slots, family, protocol, counts);
      };
      const auto ignore = [](const netlink::Message&) {};
      const auto done = by_key ? nft::read_slots_of(socket_, map, counted_.vips, add)
                               : nft::read_vips_and_slots(socket_, map, ignore, add);
      if (!done) return abandon_response(done.error());
    }
  }
  counted_.time = start;
  for (const SlotCount& slot : counts) counted_.vips.insert(slot.vip);
  return counts;
}

/// The slots' counters are not enough, because they miss the clients that affinity remembers.
bool NftReader::may_have_connected_since(TimePoint time) {
  if (time <= shared_->used_sets_valid_since.load() || !is_recent({.time = time})) return true;
  const auto period = std::chrono::ceil<Duration>(Clock::now() - time);
  return nft::may_have_tcp_connection_within(socket_, shared_->config, period);
}

/// A listing visits the whole conntrack table. It is skipped if the last one found no flow to these
/// VIPs, and none of them has been used since.
Result<std::size_t> NftReader::flush_udp(const StaleJudge& judge) {
  const auto may_have_flows = [this](const auto& entry) {
    const Vip& vip = entry.first;
    const ActiveVips& listing = udp_listings_[vip.endpoint.address.family()];
    return !is_recent(listing) || listing.vips.contains(vip) ||
           nft::was_recently_used(socket_, shared_->config.table, vip);
  };
  if (!judge.has_new_vips() && std::ranges::none_of(judge.keep(), may_have_flows)) {
    return std::size_t{0};
  }
  const auto flushed = flush_stale_udp(socket_, judge, udp_listings_);
  return flushed ? flushed : abandon_response(flushed.error());
}

}  // namespace

std::unique_ptr<DriverReader> make_nft_reader(std::shared_ptr<NftSharedState> shared,
                                              netlink::Socket socket, std::optional<Vip> only_vip) {
  return std::make_unique<NftReader>(std::move(shared), std::move(socket), only_vip);
}

}  // namespace muster::lb
