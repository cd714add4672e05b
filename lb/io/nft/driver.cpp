#include "lb/io/nft/driver.hpp"

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <mutex>
#include <sys/socket.h>
#include <utility>

#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/rtnetlink.h>

#include "base/assert.hpp"
#include "base/io/kernel_features.hpp"
#include "base/io/netlink.hpp"
#include "lb/core/kinds.hpp"
#include "lb/io/kernel/conntrack.hpp"
#include "lb/io/kernel/monitor.hpp"
#include "lb/io/kernel/route_table.hpp"
#include "lb/io/kernel/routes.hpp"
#include "lb/io/kernel/unanswered.hpp"
#include "lb/io/nft/address_vips.hpp"
#include "lb/io/nft/affinity.hpp"
#include "lb/io/nft/counted_vips.hpp"
#include "lb/io/nft/counter_pacer.hpp"
#include "lb/io/nft/elements.hpp"
#include "lb/io/nft/final_counts.hpp"
#include "lb/io/nft/link.hpp"
#include "lb/io/nft/rule_repair.hpp"
#include "lb/io/nft/schema.hpp"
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

class NftDriver final : public Driver {
 public:
  NftDriver(const std::string& table, std::unique_ptr<netlink::Source> source,
            std::optional<Vip> only_vip = {})
      : source_{std::move(source)}, only_vip_{only_vip} {
    config_.table = table;
  }

  Result<Capabilities> open(const DriverConfig& config) override;
  Result<KernelState> read() override;
  Result<std::vector<SlotCount>> read_counts() override;
  bool may_have_connected_since(TimePoint time) override;
  std::vector<SlotCount> take_removed_counts() override {
    const std::scoped_lock lock{removed_mutex_};
    return removed_.take();
  }
  /// The VIPs of a size class share one round-robin counter, which would distort a canary's share.
  PolicyChoice choose_policy(Policy requested, bool is_split) const override {
    if (!is_split || requested != Policy::round_robin) return {requested};
    return {Policy::random, "round_robin cannot divide connections with a canary"};
  }
  bool needs_samples() const override { return !counted_vips_.empty(); }
  Result<ConnectionSamples> sample_connections() override {
    auto samples = nft::sample_connections(*worker_nft_, config_.table);
    if (!samples) return abandon_response(samples.error());
    return samples;
  }
  void adopt(const KernelState& state) override {
    for (auto& [family, vips] : address_vips_) vips.reset(state.vips);
    classes_ = state.classes;
    counted_vips_ = state.counted_vips;
    vip_count_ = state.vips.size();
    untouched_ = state.is_confirmed;
  }
  bool untouched() override { return untouched_ && minimal_events_ == allows_minimal_events(); }
  Result<void> apply(const Transaction& transaction) override;
  Result<std::size_t> publish_routes(const RouteSources& sources) override;
  bool routes_outdated() const override { return routes_outdated_; }
  RouteSources find_sources() override;
  Result<std::size_t> flush_udp(const StaleJudge& judge) override;
  Result<std::size_t> flush_untranslated_tcp(const std::vector<Vip>& vips) override {
    return lb::flush_untranslated_tcp(*worker_nft_, vips);
  }
  Result<std::size_t> forget_clients(const StaleJudge& judge) override {
    return nft::forget_clients(*worker_nft_, config_.table, judge);
  }
  int unanswered_fd() const noexcept override { return unanswered_ ? unanswered_->fd() : -1; }
  std::vector<Unanswered> take_unanswered() override {
    return unanswered_ ? unanswered_->drain() : std::vector<Unanswered>{};
  }
  int monitor_fd() const noexcept override { return monitor_ ? monitor_->fd() : -1; }
  ForeignChanges drain_monitor() override {
    const ForeignChanges changes = monitor_ ? monitor_->drain() : ForeignChanges{};
    if (changes.own_state) {
      untouched_ = false;
      used_sets_valid_since_ = Clock::now();
    }
    return changes;
  }
  Result<std::size_t> present() override;
  Result<std::vector<std::string>> cleanup() override;
  std::string detail() const override { return detail_; }

 private:
  nft::SchemaOptions schema_of(Family family) const;
  /// The setting is per namespace, and the daemon can read only its own.
  bool allows_minimal_events() const {
    return syn_failover_ && events_ && !source_ && are_conntrack_events_off();
  }
  Result<void> commit(netlink::Writer& out);
  Result<void> commit_commands(netlink::Writer& out, std::span<const Command> commands);
  Result<void> add_optional_rules(netlink::Writer& out, const Transaction& transaction);
  void track_vips(const Transaction& transaction);
  Result<void> add_fallback_routes(const IpAddress& source, const routes::Uplink& uplink,
                                   std::vector<routes::Route>& wanted, WatchedRoutes& watched);
  Result<void> probe(bool syn_failover);
  Result<void> apply_atomically(const Transaction& transaction);
  Result<void> apply_after(std::span<const Command> orphan_drops, const Transaction& transaction);
  Result<KernelState> read_tables();
  Result<KernelState> read_elements();
  bool add_used_vips();
  Result<void> read_sets(netlink::Socket& socket, Family family, nft::ElementReader& elements);
  const std::optional<Prefix>& range(Family family) const {
    return family == Family::v4 ? config_.range_v4 : config_.range_v6;
  }

  /// Returns `error` after it has discarded the rest of the worker's response.
  ErrorCode abandon_response(ErrorCode error) {
    worker_nft_->drain();
    return error;
  }

  std::unique_ptr<netlink::Source> source_;  // has only so many
  std::optional<Vip> only_vip_;              // see make_nft_vip_reader()
  DriverConfig config_;
  bool syn_failover_ = true;
  bool events_ = true;
  std::atomic<bool> minimal_events_ = false;  // each read() updates it
  std::set<SizeClass> classes_;
  CountedVips counted_vips_;
  std::optional<netlink::Socket> nft_;
  std::optional<netlink::Socket> routes_;
  std::optional<netlink::Socket> worker_nft_;  // the other thread's
  std::optional<Monitor> monitor_;
  std::optional<UnansweredWatch> unanswered_;
  std::string detail_;
  std::map<Family, nft::AddressVips> address_vips_;
  std::set<Family> without_default_route_;  // as of the last publish_routes()
  bool routes_outdated_ = false;
  /// Held during a commit, so that a reader never sees a slot disappear without its final value.
  std::mutex removed_mutex_;
  RemovedSlots removed_;
  RouteSources found_;  // by find_sources()
  // The reading thread owns these three members.
  bool was_read_ = false;
  ActiveVips counted_;  // the VIPs whose slots may have counted anything
  std::map<Family, ActiveVips> udp_listings_;
  bool untouched_ = false;
  std::atomic<std::size_t> vip_count_ = 0;  // approximate
  /// The sets `used_*` may have lost the connections before this time.
  std::atomic<TimePoint> used_sets_valid_since_{};
  /// The number of slot maps that read() has read by key, and so without their orphaned slots.
  std::atomic<std::uint64_t> lookup_reads_ = 0;
};

nft::SchemaOptions NftDriver::schema_of(Family family) const {
  return {.table = config_.table,
          .family = family,
          .range = range(family),
          .syn_failover = syn_failover_,
          .events = events_,
          .minimal_events = minimal_events_,
          .is_masquerade_hook_optional = source_ == nullptr};
}

Result<void> NftDriver::commit(netlink::Writer& out) {
  const auto done = nft::commit(*nft_, out);
  if (!done) detail_ = nft_->detail();
  return done;
}

/// Builds and removes a table in one transaction, of which nothing is ever seen.
Result<void> NftDriver::probe(bool syn_failover) {
  for (const Family family : kFamilies) {
    nft::SchemaOptions options = schema_of(family);
    options.table += "-probe";
    options.syn_failover = syn_failover;
    netlink::Writer out;
    nft::begin_batch(out, nft_->next_sequence());
    nft::write_schema(out, *nft_, options);
    nft::write_optional_rules(out, *nft_, options,
                              {.outside = true, .udp = true, .masquerade = true});
    nft::write_class(out, *nft_, options, {family, Protocol::tcp, {Policy::random, 2}}, false);
    nft::write_class(out, *nft_, options, {family, Protocol::udp, {Policy::round_robin, 2}}, false);
    nft::write_class(out, *nft_, options,
                     {family, Protocol::udp, {Policy::source_hash, 2, kAffinitySeconds[0]}}, true);
    nft::begin(out, NFT_MSG_DELTABLE, 0, nft_->next_sequence(), nft::nf_family(family));
    out.text(NFTA_TABLE_NAME, options.table);
    out.end();
    const auto done = commit(out);
    if (!done) return done.error();
  }
  return {};
}

Result<Capabilities> NftDriver::open(const DriverConfig& config) {
  config_ = config;
  for (const Family family : kFamilies) {
    if (range(family)) address_vips_.insert_or_assign(family, nft::AddressVips{*range(family)});
  }
  auto nft = netlink::open_from(source_.get(), NETLINK_NETFILTER);
  if (!nft) return nft.error();
  nft_.emplace(std::move(*nft));
  auto routes = netlink::open_from(source_.get(), NETLINK_ROUTE);
  if (!routes) return routes.error();
  routes_.emplace(std::move(*routes));

  Capabilities capabilities{
      .driver = "nft", .syn_failover = true, .syn_failover_missing = {}, .passed_over = {}};
  capabilities.has_separate_counters = true;
  auto able = probe(true);
  if (!able && able.error().value() == EOPNOTSUPP) {  // so the kernel calls a rule it lacks
    events_ = false;
    able = probe(true);
  }
  // Without failover the tables are others, and those that serve would be replaced: not for what
  // is gone in a moment.
  if (!able && able.error().value() != EPERM && !netlink::is_passing(able.error())) {
    const std::string why = is_missing_features_error(able.error())
                                ? able.error().message()
                                : "the kernel does not support nf_tables timeout policies "
                                  "(CONFIG_NF_CONNTRACK_TIMEOUT): " +
                                      able.error().message();
    able = probe(false);
    syn_failover_ = capabilities.syn_failover = false;
    capabilities.syn_failover_missing = why;
  }
  if (!able) {
    if (!nft::is_there(*nft_)) return Errc::no_nftables;
    if (is_missing_features_error(able.error())) return able.error();
    const int error = able.error().value();
    if (detail_.empty()) detail_ = able.error().message();
    if (netlink::is_passing(able.error())) return able.error();
    if (error == EPERM) return Errc::not_permitted;
    // nfnetlink without the subsystem says EINVAL to a batch for it, or nothing at all.
    if (error == ETIMEDOUT || error == EPROTONOSUPPORT) return Errc::no_nftables;
    return Errc::missing_feature;
  }
  minimal_events_ = allows_minimal_events();
  auto worker = netlink::open_from(source_.get(), NETLINK_NETFILTER);
  if (!worker) return worker.error();
  worker_nft_.emplace(std::move(*worker));
  auto opened = Monitor::open(
      config_.table,
      {.nft = nft_->port(), .worker_nft = worker_nft_->port(), .routes = routes_->port()},
      routes::kNft, source_.get());
  if (!opened) return opened.error();
  monitor_.emplace(std::move(*opened));
  if (capabilities.syn_failover && !events_) {
    capabilities.ejection_missing =
        "the kernel does not support conntrack events (CONFIG_NF_CONNTRACK_EVENTS)";
  } else if (capabilities.syn_failover && !config.check_only) {
    auto watch = UnansweredWatch::open(source_.get());
    if (watch) {
      unanswered_.emplace(std::move(*watch));
    } else if (netlink::is_passing(watch.error())) {
      return watch.error();
    } else {
      capabilities.ejection_missing = watch.error().message();
    }
  }
  return capabilities;
}

Result<void> NftDriver::read_sets(netlink::Socket& socket, Family family,
                                  nft::ElementReader& elements) {
  const auto reader_of = [&elements, family](const std::string& name) {
    return [&elements, family, name](const auto& message) { elements.read(message, family, name); };
  };
  std::vector<std::string> names{std::string{nft::kHairpinSet}};
  for (const Protocol protocol : kProtocols) {
    const nft::SlotMap map{config_.table, family, protocol};
    const auto on_vips = reader_of(nft::set_name(nft::Set::vips, protocol));
    const auto on_slots = reader_of(nft::set_name(nft::Set::slots, protocol));
    const auto access = only_vip_
                            ? nft::read_vip_and_slots(socket, map, *only_vip_, on_vips, on_slots)
                            : nft::read_vips_and_slots(socket, map, on_vips, on_slots);
    if (!access) return access.error();
    if (*access == nft::SlotAccess::lookup) ++lookup_reads_;
    names.push_back(nft::set_name(nft::Set::refused, protocol));
    names.push_back(nft::classes_name(protocol));
  }
  for (const std::string& name : names) {
    const bool is_needed = !only_vip_ || name == nft::classes_name(only_vip_->protocol);
    const auto done = is_needed
                          ? nft::dump_set(socket, family, config_.table, name, reader_of(name))
                          : nft::check_set_exists(socket, family, config_.table, name);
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

Result<KernelState> NftDriver::read_tables() {
  netlink::Socket& socket = *worker_nft_;
  const KernelState other{.schema = KernelState::Schema::other};
  nft::ElementReader elements;
  std::size_t there = 0;
  for (const Family family : kFamilies) {
    const auto table = nft::read_table(socket, family, config_.table);
    if (!table) return table.error();
    if (!table->there) continue;
    ++there;
    if (table->comment != nft::schema_comment(schema_of(family))) return other;
    const auto read = read_sets(socket, family, elements);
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
    if (!nft::has_outside_ports(socket, schema_of(family), state.vips)) return other;
    if (only_vip_) continue;
    const auto read = nft::read_counted_vips(socket, schema_of(family), state);
    if (!read) return read.error();
  }
  return state;
}

/// Each Vip has all of its slots, and each slot a Vip.
bool is_whole(const KernelState& state) {
  return std::all_of(state.vips.begin(), state.vips.end(), [](const auto& entry) {
    const Applied& applied = entry.second;
    const std::size_t size = applied.selector ? applied.selector->size : 0;
    return applied.slots.size() == size &&
           std::all_of(applied.slots.begin(), applied.slots.end(),
                       [](const auto& slot) { return slot.has_value(); });
  });
}

/// A map that has just grown a lot is rehashed by the kernel in the background, and a dump that
/// meets that leaves elements out without a word. Dumps therefore repeat until two match.
///
/// At the start somebody waits, and one will do: Vips and slots are in different maps, and what
/// were left out of a large one would show. It is not believed for ever: the next comparison reads
/// once more.
///
/// Lookups omit nothing, so a table that is large enough for them is read only once.
Result<KernelState> NftDriver::read_elements() {
  const std::uint64_t earlier_lookups = lookup_reads_;
  auto state = read_tables();
  const auto was_dumped = [&] { return state && lookup_reads_ == earlier_lookups; };
  if (!std::exchange(was_read_, true) && was_dumped() && is_whole(*state)) return state;
  for (int reads = 1; reads < kMaxReads && was_dumped(); ++reads) {
    const auto previous = std::exchange(state, read_tables());
    if (state && state->schema == previous->schema && state->vips == previous->vips) break;
  }
  if (!state) return abandon_response(state.error());
  state->is_confirmed = true;
  return state;
}

Result<KernelState> NftDriver::read() {
  // Another program may have changed the sets `used_*` or their rules.
  counted_.time = TimePoint::min();
  udp_listings_.clear();
  minimal_events_ = allows_minimal_events();
  const TimePoint start = Clock::now();
  std::size_t repaired = 0;
  bool needs_replacement = false;
  for (const Family family : kFamilies) {
    const auto change = nft::repair_rules(*worker_nft_, schema_of(family), config_.check_only);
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
bool NftDriver::add_used_vips() {
  for (const Family family : kFamilies) {
    for (const Protocol protocol : kProtocols) {
      const auto done = nft::dump_set(
          *worker_nft_, family, config_.table, nft::set_name(nft::Set::used, protocol),
          [&](const auto& message) { nft::read_vips(message, family, protocol, counted_.vips); });
      if (done) continue;
      worker_nft_->drain();
      return false;
    }
  }
  return is_recent(counted_);
}

/// A node uses few of a large cluster's VIPs, so this usually reads only their slots.
Result<std::vector<SlotCount>> NftDriver::read_counts() {
  const TimePoint start = Clock::now();
  const bool knows_used_vips = add_used_vips();
  std::erase_if(counted_.vips, [this](const Vip& vip) { return config_.is_probe(vip); });
  const bool by_key = knows_used_vips && counted_.vips.size() * kLookupCost <= vip_count_;
  std::vector<SlotCount> counts;
  for (const Family family : kFamilies) {
    for (const Protocol protocol : kProtocols) {
      const nft::SlotMap map{config_.table, family, protocol};
      const auto add = [&](const auto& slots) {
        nft::read_counts(slots, family, protocol, counts);
      };
      const auto ignore = [](const netlink::Message&) {};
      const auto done = by_key ? nft::read_slots_of(*worker_nft_, map, counted_.vips, add)
                               : nft::read_vips_and_slots(*worker_nft_, map, ignore, add);
      if (!done) return abandon_response(done.error());
    }
  }
  counted_.time = start;
  for (const SlotCount& slot : counts) counted_.vips.insert(slot.vip);
  return counts;
}

/// The slots' counters are not enough, because they miss the clients that affinity remembers.
bool NftDriver::may_have_connected_since(TimePoint time) {
  if (time <= used_sets_valid_since_.load() || !is_recent({.time = time})) return true;
  const auto period = std::chrono::ceil<Duration>(Clock::now() - time);
  return nft::may_have_tcp_connection_within(*worker_nft_, config_, period);
}

/// A listing visits the whole conntrack table. It is skipped if the last one found no flow to these
/// VIPs, and none of them has been used since.
Result<std::size_t> NftDriver::flush_udp(const StaleJudge& judge) {
  const auto may_have_flows = [this](const auto& entry) {
    const Vip& vip = entry.first;
    const ActiveVips& listing = udp_listings_[vip.endpoint.address.family()];
    return !is_recent(listing) || listing.vips.contains(vip) ||
           nft::was_recently_used(*worker_nft_, config_.table, vip);
  };
  if (!judge.has_new_vips() && std::ranges::none_of(judge.keep(), may_have_flows)) {
    return std::size_t{0};
  }
  const auto flushed = flush_stale_udp(*worker_nft_, judge, udp_listings_);
  return flushed ? flushed : abandon_response(flushed.error());
}

/// Appends `commands` to the open batch and commits it.
Result<void> NftDriver::commit_commands(netlink::Writer& out, std::span<const Command> commands) {
  const bool echo = nft::should_echo_removals(*nft_, commands);
  nft::write_commands(out, *nft_, config_.table, commands, echo);
  const std::scoped_lock lock{removed_mutex_};
  // During an unnoticed commit, any concurrent transaction causes a comparison. Weights change too
  // often for that.
  const auto adds_vip = [](const Command& one) { return std::holds_alternative<PutSelector>(one); };
  if (commands.size() >= nft::kNoticedCommands &&
      (!needs_samples() || std::ranges::any_of(commands, adds_vip))) {
    return nft::commit_unnoticed(*nft_, out, *monitor_, echo ? &removed_ : nullptr);
  }
  return echo ? nft::commit_with_echo(*nft_, out, removed_) : nft::commit(*nft_, out);
}

void NftDriver::track_vips(const Transaction& transaction) {
  if (transaction.reset) {
    vip_count_ = 0;
    used_sets_valid_since_ = Clock::now();
  }
  for (const Command& command : transaction.commands) {
    if (std::holds_alternative<PutSelector>(command)) ++vip_count_;
    if (std::holds_alternative<DropSelector>(command)) --vip_count_;
  }
  for (auto& [family, vips] : address_vips_) {
    if (transaction.reset) vips.reset({});
    const bool changed = vips.apply(transaction.commands);
    if (changed && without_default_route_.contains(family)) routes_outdated_ = true;
  }
}

Result<void> NftDriver::apply(const Transaction& transaction) {
  if (!nft::needs_counter_pacing()) return apply_atomically(transaction);
  std::span<const Command> rest = transaction.commands;
  for (bool first = true; first || !rest.empty(); first = false) {
    const auto part = nft::take_paced_commands(rest);
    const auto done = apply_atomically({first && transaction.reset, {part.begin(), part.end()}});
    if (!done && first) return done;
    // Earlier parts are in effect. This error makes the caller read the table before it retries.
    if (!done) return netlink::errno_code(EAGAIN);
    rest = rest.subspan(part.size());
  }
  return {};
}

/// The caller cannot know the orphaned slots that lookups missed. No packet selects them, so they
/// matter only when a new slot has the same key, and are replaced then.
Result<void> NftDriver::apply_atomically(const Transaction& transaction) {
  MUSTER_ASSERT(nft_);
  if (!transaction.reset && transaction.commands.empty()) return {};
  const auto done = apply_after({}, transaction);
  if (done || done.error().value() != EEXIST) return done;
  if (transaction.reset || lookup_reads_ == 0) return done;
  const auto drops = nft::drop_conflicting_slots(*nft_, config_.table, transaction.commands);
  if (!drops || drops->empty()) return done;
  return apply_after(*drops, transaction);
}

/// Appends the outside ports and the missing optional rules that the transaction needs.
Result<void> NftDriver::add_optional_rules(netlink::Writer& out, const Transaction& transaction) {
  std::set<Vip> vips;
  std::set<Family> hairpins;
  for (const Command& command : transaction.commands) {
    if (const auto* put = std::get_if<PutHairpin>(&command)) hairpins.insert(put->address.family());
    if (const auto* put = std::get_if<PutSelector>(&command)) vips.insert(put->vip);
    if (const auto* put = std::get_if<PutRefusal>(&command)) vips.insert(put->vip);
  }
  for (const Family family : kFamilies) {
    const nft::SchemaOptions options = schema_of(family);
    for (const Vip& vip : vips) nft::write_outside_port(out, *nft_, options, vip);
    nft::OptionalRules needed = nft::rules_needed_by(options, vips);
    needed.masquerade = hairpins.contains(family);
    if (transaction.reset) {
      nft::write_optional_rules(out, *nft_, options, needed);
    } else if (const auto done = nft::write_missing_rules(out, *nft_, options, needed); !done) {
      return done;
    }
  }
  return {};
}

/// Commits both in one batch. The counters of the orphaned slots are discarded.
Result<void> NftDriver::apply_after(std::span<const Command> orphan_drops,
                                    const Transaction& transaction) {
  netlink::Writer out;
  nft::begin_batch(out, nft_->next_sequence());
  if (!orphan_drops.empty()) nft::write_commands(out, *nft_, config_.table, orphan_drops);
  if (transaction.reset) {
    for (const Family family : kFamilies) {
      nft::write_removal(out, *nft_, config_.table, family);
      nft::write_schema(out, *nft_, schema_of(family));
    }
  }
  std::set<SizeClass> classes = transaction.reset ? std::set<SizeClass>{} : classes_;
  for (const SizeClass& size_class : nft::classes_of(transaction.commands)) {
    const bool first = !nft::has_affinity(classes, size_class.family, size_class.protocol);
    if (!classes.insert(size_class).second) continue;
    nft::write_class(out, *nft_, schema_of(size_class.family), size_class, first);
  }
  if (const auto done = add_optional_rules(out, transaction); !done) return done;
  const CountedVips none;
  std::vector<nft::CountedVipsChange> counted_changes;
  for (const Family family : kFamilies) {
    counted_changes.emplace_back(transaction.reset ? none : counted_vips_, family,
                                 transaction.commands);
    counted_changes.back().write(out, *nft_, schema_of(family));
  }
  auto done = commit_commands(out, transaction.commands);
  detail_ = nft_->detail();
  if (!done) return done;
  classes_ = std::move(classes);
  if (transaction.reset) counted_vips_.clear();
  for (const auto& change : counted_changes) change.apply_to(counted_vips_);
  track_vips(transaction);
  return done;
}

Result<void> NftDriver::add_fallback_routes(const IpAddress& source, const routes::Uplink& uplink,
                                            std::vector<routes::Route>& wanted,
                                            WatchedRoutes& watched) {
  if (routes::has_default_route(*routes_, source.family())) return {};
  without_default_route_.insert(source.family());
  const std::set<IpAddress> addresses = address_vips_.at(source.family()).addresses();
  watched.addresses.insert(addresses.begin(), addresses.end());
  const auto fallback = routes::fallback_routes(*routes_, addresses, source, uplink);
  if (!fallback) return fallback.error();
  wanted.insert(wanted.end(), fallback->begin(), fallback->end());
  return {};
}

Result<std::size_t> NftDriver::publish_routes(const RouteSources& sources) {
  routes_outdated_ = false;
  without_default_route_.clear();
  WatchedRoutes watched;
  routes::Tally tally;
  std::vector<routes::Route> wanted;
  std::set<std::uint32_t> uplinks;
  for (const auto& [family, source] :
       {std::pair{Family::v4, sources.v4}, std::pair{Family::v6, sources.v6}}) {
    if (!source || !range(family)) continue;
    const routes::Uplink uplink = routes::find_uplink(*routes_, *source);
    uplinks.insert({uplink.interface, uplink.tunnel});
    watched.ranges.push_back(*range(family));
    const auto added = add_fallback_routes(*source, uplink, wanted, watched);
    if (!added) return added.error();
    routes::Route route{.destination = *range(family),
                        .source = *source,
                        .table = RT_TABLE_MAIN,
                        .interface = routes::kLoopback,
                        .mtu = uplink.mtu,
                        .advmss = routes::segment_size(uplink, family)};
    wanted.push_back(route);
    const auto taken = routes::taken_by_others(*routes_, *range(family));
    if (!taken) return taken.error();
    route.table = RT_TABLE_LOCAL;
    for (const Prefix& destination : *taken) {
      route.destination = destination;
      wanted.push_back(route);
    }
  }
  monitor_->watch_uplinks(std::move(uplinks));
  monitor_->watch_routes(std::move(watched));
  tally.add(routes::put(*routes_, routes::kNft, wanted));
  for (const Family family : kFamilies) {
    const auto add_hook = [&](netlink::Writer& out) {
      return nft::write_missing_rules(out, *nft_, schema_of(family), {.masquerade = true});
    };
    tally.add(nft::publish_bridges(*nft_, *routes_, family, config_.table, {}, source_ != nullptr,
                                   add_hook));
  }
  return tally.result();
}

RouteSources NftDriver::find_sources() {
  found_ = routes::find_sources(*routes_, found_);
  if (!config_.range_v4) found_.v4.reset();
  if (!config_.range_v6) found_.v6.reset();
  return found_;
}

Result<std::size_t> NftDriver::present() {
  auto socket = netlink::open_from(source_.get(), NETLINK_NETFILTER);
  if (!socket) return socket.error();
  std::size_t count = 0;
  for (const Family family : kFamilies) {
    const auto table = nft::read_table(*socket, family, config_.table);
    if (table && table->there) ++count;
  }
  return count;
}

Result<std::vector<std::string>> NftDriver::cleanup() {
  std::vector<std::string> removed;
  if (!routes_) {
    auto socket = netlink::open_from(source_.get(), NETLINK_ROUTE);
    if (!socket) return socket.error();
    routes_.emplace(std::move(*socket));
  }
  const auto found = routes::ours(*routes_, routes::kNft);
  if (!found) return found.error();
  // Routes first: without rules they would lead nowhere.
  const auto gone = routes::put(*routes_, routes::kNft, {});
  if (!gone && gone.error().value() == EPERM) return Errc::not_permitted;
  if (!gone) return gone.error();
  for (const auto& route : *found) {
    removed.push_back("route " + route.destination.to_string() + " (protocol " +
                      std::to_string(routes::kNft) + ")");
  }
  if (!nft_) {
    auto socket = netlink::open_from(source_.get(), NETLINK_NETFILTER);
    if (!socket) return socket.error();
    nft_.emplace(std::move(*socket));
  }
  if (!nft::is_there(*nft_)) return removed;
  for (const Family family : kFamilies) {
    const auto table = nft::read_table(*nft_, family, config_.table);
    if (!table && table.error().value() == EPERM) return Errc::not_permitted;
    if (!table) return table.error();
    if (!table->there) continue;
    // The guard first and by itself: while a table is taken away, packets were seen (6.1) that were
    // not balanced any more and still refused, though another driver was there to serve them.
    netlink::Writer unguard;
    nft::begin_batch(unguard, nft_->next_sequence());
    nft::write_flush(unguard, *nft_, config_.table, family, "guard");
    if (const auto done = commit(unguard); !done && done.error().value() != ENOENT) {
      return done.error().value() == EPERM ? make_error_code(Errc::not_permitted) : done.error();
    }
    netlink::Writer out;
    nft::begin_batch(out, nft_->next_sequence());
    nft::write_removal(out, *nft_, config_.table, family);
    const auto done = commit(out);
    if (!done) return done.error();
    removed.push_back(std::string{"nftables table "} + (family == Family::v4 ? "ip " : "ip6 ") +
                      config_.table);
  }
  return removed;
}

}  // namespace

std::unique_ptr<Driver> make_nft_driver(const std::string& table,
                                        std::unique_ptr<netlink::Source> source) {
  return std::make_unique<NftDriver>(table, std::move(source));
}

std::unique_ptr<Driver> make_nft_vip_reader(const std::string& table, const Vip& vip) {
  return std::make_unique<NftDriver>(table, nullptr, vip);
}

}  // namespace muster::lb
