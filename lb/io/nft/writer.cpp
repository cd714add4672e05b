#include "lb/io/nft/writer.hpp"

#include <algorithm>
#include <cerrno>

#include "lb/core/kinds.hpp"
#include "lb/io/nft/counted_vips.hpp"
#include "lb/io/nft/counter_pacer.hpp"
#include "lb/io/nft/driver.hpp"
#include "lb/io/nft/elements.hpp"
#include "lb/io/nft/final_counts.hpp"
#include "lb/io/nft/link.hpp"
#include "lb/io/nft/slot_reader.hpp"

namespace muster::lb {

/// The VIPs of a size class share one round-robin counter, which would distort a canary's share.
PolicyChoice NftWriter::choose_policy(Policy requested, bool is_split) const {
  if (!is_split || requested != Policy::round_robin) return {requested};
  return {Policy::random, "round_robin cannot divide connections with a canary"};
}

void NftWriter::adopt(const KernelState& state) {
  routes_.adopt(state);
  classes_ = state.classes;
  counted_vips_ = state.counted_vips;
  shared_->vip_count = state.vips.size();
  untouched_ = state.is_confirmed;
}

ForeignChanges NftWriter::drain_monitor() {
  const ForeignChanges changes = monitor_.drain();
  if (changes.own_state) {
    untouched_ = false;
    shared_->used_sets_valid_since = Clock::now();
  }
  return changes;
}

Result<std::vector<std::string>> NftWriter::clean_up() {
  auto removed = routes::remove_all(routes_.socket(), routes::kNft);
  return removed ? remove_nft_tables(nft_, shared_->config.table, *std::move(removed)) : removed;
}

/// Appends `commands` to the open batch and commits it.
Result<void> NftWriter::commit_commands(netlink::Writer& out, std::span<const Command> commands) {
  const bool echo = nft::should_echo_removals(nft_, commands);
  nft::write_commands(out, nft_, shared_->config.table, commands, echo);
  const std::scoped_lock lock{shared_->removed_mutex};
  const auto commit = [&] {
    return echo ? nft::commit_with_echo(nft_, out, shared_->removed) : nft::commit(nft_, out);
  };
  // While notifications are paused, any concurrent transaction causes a comparison. Weights change
  // too often for that, so a weight update pauses them only if it is large enough to waste memory.
  const auto adds_vip = [](const Command& one) { return std::holds_alternative<PutSelector>(one); };
  const bool saves_time = commands.size() >= nft::kNoticedCommands &&
                          (!needs_samples() || std::ranges::any_of(commands, adds_vip));
  const bool pauses = saves_time || (echo && nft::causes_many_notifications(out.bytes()));
  return pauses ? nft::without_notifications(nft_, commit) : commit();
}

void NftWriter::track_vips(const Transaction& transaction) {
  if (transaction.reset) {
    shared_->vip_count = 0;
    shared_->used_sets_valid_since = Clock::now();
  }
  for (const Command& command : transaction.commands) {
    if (std::holds_alternative<PutSelector>(command)) ++shared_->vip_count;
    if (std::holds_alternative<DropSelector>(command)) --shared_->vip_count;
  }
  routes_.track_vips(transaction);
}

Result<void> NftWriter::apply(const Transaction& transaction) {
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
Result<void> NftWriter::apply_atomically(const Transaction& transaction) {
  if (!transaction.reset && transaction.commands.empty()) return {};
  const auto done = apply_after({}, transaction);
  if (done || done.error().value() != EEXIST) return done;
  if (transaction.reset || shared_->lookup_reads == 0) return done;
  const auto drops = nft::drop_conflicting_slots(nft_, shared_->config.table, transaction.commands);
  if (!drops || drops->empty()) return done;
  return apply_after(*drops, transaction);
}

/// Appends the outside ports and the missing optional rules that the transaction needs.
Result<void> NftWriter::add_optional_rules(netlink::Writer& out, const Transaction& transaction) {
  std::set<Vip> vips;
  std::set<Family> hairpins;
  for (const Command& command : transaction.commands) {
    if (const auto* put = std::get_if<PutHairpin>(&command)) hairpins.insert(put->address.family());
    if (const auto* put = std::get_if<PutSelector>(&command)) vips.insert(put->vip);
    if (const auto* put = std::get_if<PutRefusal>(&command)) vips.insert(put->vip);
  }
  for (const Family family : kFamilies) {
    const nft::SchemaOptions options = shared_->schema_of(family);
    for (const Vip& vip : vips) nft::write_outside_port(out, nft_, options, vip);
    nft::OptionalRules needed = nft::rules_needed_by(options, vips);
    needed.masquerade = hairpins.contains(family);
    if (transaction.reset) {
      nft::write_optional_rules(out, nft_, options, needed);
    } else if (const auto done = nft::write_missing_rules(out, nft_, options, needed); !done) {
      return done;
    }
  }
  return {};
}

/// Commits both in one batch. The counters of the orphaned slots are discarded.
Result<void> NftWriter::apply_after(std::span<const Command> orphan_drops,
                                    const Transaction& transaction) {
  netlink::Writer out;
  nft::begin_batch(out, nft_.next_sequence());
  if (!orphan_drops.empty()) nft::write_commands(out, nft_, shared_->config.table, orphan_drops);
  if (transaction.reset) {
    for (const Family family : kFamilies) {
      nft::write_removal(out, nft_, shared_->config.table, family);
      nft::write_schema(out, nft_, shared_->schema_of(family));
    }
  }
  std::set<SizeClass> classes = transaction.reset ? std::set<SizeClass>{} : classes_;
  for (const SizeClass& size_class : nft::classes_of(transaction.commands)) {
    const bool first = !nft::has_affinity(classes, size_class.family, size_class.protocol);
    if (!classes.insert(size_class).second) continue;
    nft::write_class(out, nft_, shared_->schema_of(size_class.family), size_class, first);
  }
  if (const auto done = add_optional_rules(out, transaction); !done) return done;
  const CountedVips none;
  std::vector<nft::CountedVipsChange> counted_changes;
  for (const Family family : kFamilies) {
    counted_changes.emplace_back(transaction.reset ? none : counted_vips_, family,
                                 transaction.commands);
    counted_changes.back().write(out, nft_, shared_->schema_of(family));
  }
  auto done = commit_commands(out, transaction.commands);
  detail_ = nft_.detail();
  if (!done) return done;
  classes_ = std::move(classes);
  if (transaction.reset) counted_vips_.clear();
  for (const auto& change : counted_changes) change.apply_to(counted_vips_);
  track_vips(transaction);
  return done;
}

}  // namespace muster::lb
