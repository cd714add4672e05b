#include "lb/io/connections.hpp"

#include <algorithm>
#include <iterator>
#include <set>
#include <tuple>
#include <utility>

namespace muster::lb {

namespace {

/// IPVS goes on counting where it was if a backend returns within some minutes of its removal
/// (ip_vs_trash_get_dest): readings for which its count is remembered, of which one takes 10 s.
constexpr std::uint8_t kBackendPatience = 60;

bool ahead(const SlotCount& a, const SlotCount& b) {
  return std::tie(a.vip, a.backend, a.index) < std::tie(b.vip, b.backend, b.index);
}

/// Less than before: it began anew.
std::uint64_t grown(std::uint64_t then, std::uint64_t now) {
  return now >= then ? now - then : now;
}

std::map<Vip, std::set<Endpoint>> backends_of(const KernelState& state) {
  std::map<Vip, std::set<Endpoint>> all;
  for (const auto& [vip, applied] : state.vips) {
    auto& backends = all[vip];
    for (const auto& slot : applied.slots) {
      if (slot) backends.insert(*slot);
    }
  }
  for (const auto& [vip, counts] : state.backend_connections) {
    for (const auto& [backend, count] : counts) all[vip].insert(backend);
  }
  return all;
}

}  // namespace

std::vector<SlotCount> counts_of(const KernelState& state) {
  std::vector<SlotCount> counts;
  for (const auto& [vip, backends] : state.backend_connections) {
    for (const auto& [backend, count] : backends) {
      if (count > 0) counts.push_back({vip, 0, backend, count});
    }
  }
  for (const auto& [vip, by_slot] : state.connections) {
    const auto applied = state.vips.find(vip);
    if (applied == state.vips.end() || state.backend_connections.contains(vip)) continue;
    const FoundSlots& slots = applied->second.slots;
    for (std::size_t i = 0; i < std::min(slots.size(), by_slot.size()); ++i) {
      if (!slots[i] || by_slot[i] == 0) continue;
      counts.push_back({vip, static_cast<std::uint32_t>(i), *slots[i], by_slot[i]});
    }
  }
  return counts;
}

/// Returns what the removed slots counted after they were last read, and forgets them. Their
/// entries in `counts` may predate the removal, so they are dropped; if a slot exists again, the
/// next read counts it from 0.
NewConnections ConnectionGrowth::settle_removed(std::vector<SlotCount> removed,
                                                std::vector<SlotCount>& counts) {
  NewConnections growth;
  if (removed.empty()) return growth;
  std::ranges::sort(removed, ahead);
  for (const SlotCount& slot : removed) {
    const auto last = std::ranges::lower_bound(seen_, slot, ahead, &Seen::slot);
    const bool was_read = last != seen_.end() && !ahead(slot, last->slot);
    const std::uint64_t more = grown(was_read ? last->slot.connections : 0, slot.connections);
    if (more > 0) growth[slot.vip][slot.backend] += more;
  }
  const auto is_removed = [&removed](const SlotCount& slot) {
    return std::ranges::binary_search(removed, slot, ahead);
  };
  std::erase_if(counts, is_removed);
  std::erase_if(seen_, [&is_removed](const Seen& seen) { return is_removed(seen.slot); });
  return growth;
}

NewConnections ConnectionGrowth::update(std::vector<SlotCount> counts, std::uint8_t patience,
                                        std::vector<SlotCount> removed) {
  NewConnections growth = settle_removed(std::move(removed), counts);
  std::sort(counts.begin(), counts.end(), [](const SlotCount& a, const SlotCount& b) {
    return ahead(a, b) || (!ahead(b, a) && a.connections > b.connections);
  });
  std::vector<Seen> seen;
  auto before = seen_.begin();
  const auto pass = [&](const SlotCount* until) {
    for (; before != seen_.end() && (until == nullptr || ahead(before->slot, *until)); ++before) {
      if (before->missed >= patience) continue;
      seen.push_back({before->slot, static_cast<std::uint8_t>(before->missed + 1)});
    }
  };
  for (const SlotCount& slot : counts) {
    const bool twice = !seen.empty() && seen.back().missed == 0 && !ahead(seen.back().slot, slot);
    if (twice) continue;
    pass(&slot);
    std::uint64_t then = 0;
    if (before != seen_.end() && !ahead(slot, before->slot)) {
      then = before->slot.connections;
      ++before;
    }
    const std::uint64_t more = grown(then, slot.connections);
    if (more > 0) growth[slot.vip][slot.backend] += more;
    seen.push_back({slot, 0});
  }
  pass(nullptr);
  seen_ = std::move(seen);
  return growth;
}

void SeriesPlaces::next_reading() noexcept {
  ++reading_;
  searched_ = false;
}

bool SeriesPlaces::is_unused(const Count& count) const noexcept {
  return count.shown && (count.grown == 0 || reading_ - count.grown > kPatience);
}

void SeriesPlaces::come(Count& count) noexcept {
  const bool idle = count.grown == 0;
  if (count.shown || shown_ >= most_ || (idle && idle_ >= most_idle_)) return;
  count.shown = true;
  ++shown_;
  if (idle) ++idle_;
}

void SeriesPlaces::leave(const Count& count) {
  searched_ = false;  // it may be among those found
  if (!count.shown) return;
  --shown_;
  if (count.grown == 0) --idle_;
}

template <class Each>
void SeriesPlaces::use(Count& count, const Each& each) {
  if (!count.shown && shown_ >= most_ && !searched_) {
    searched_ = true;
    unused_.clear();
    each([this](Count& one) {
      if (is_unused(one)) unused_.push_back(&one);
    });
    std::stable_sort(unused_.begin(), unused_.end(),
                     [](const Count* a, const Count* b) { return a->grown > b->grown; });
  }
  if (count.shown) {
    if (count.grown == 0) --idle_;
  } else if (shown_ < most_) {
    count.shown = true;
    ++shown_;
  } else {
    take_unused(count);
  }
  count.grown = reading_;
}

void SeriesPlaces::take_unused(Count& count) {
  while (!unused_.empty() && !count.shown) {
    Count& old = *unused_.back();
    unused_.pop_back();
    if (!is_unused(old)) continue;  // it has grown, too
    if (old.grown == 0) --idle_;
    std::swap(old.shown, count.shown);
  }
}

ConnectionCounter::ConnectionCounter() noexcept
    : vip_places_{ConnectionMetrics::kMaxSeries, ConnectionMetrics::kMaxIdleSeries},
      backend_places_{ConnectionMetrics::kMaxBackendSeries,
                      ConnectionMetrics::kMaxIdleBackendSeries} {}

void ConnectionCounter::note(const Traffic& traffic) {
  for (const auto& [vip, one] : traffic.vips) {
    const auto total = totals_.vips.find(vip);
    if (one.open > 0 && total != totals_.vips.end()) use_place(total->second);
  }
}

void ConnectionCounter::use_place(ConnectionTotals::OfVip& total) {
  vip_places_.use(total, [this](const auto& visit) {
    for (auto& [vip, one] : totals_.vips) visit(one);
  });
}

ConnectionTotals::OfVip& ConnectionCounter::total_of(const Vip& vip) {
  const auto [entry, is_new] = totals_.vips.try_emplace(vip);
  if (is_new) {
    if (const auto earlier = removed_vips_.extract(vip))
      entry->second.connections = earlier.mapped();
  }
  return entry->second;
}

void ConnectionCounter::add(const NewConnections& growth) {
  const auto grow = [](ConnectionTotals::Count& count, std::uint64_t more, std::uint64_t& other) {
    count.connections += more;
    if (!count.shown) other += more;
  };
  const auto each_backend = [this](const auto& visit) {
    for (auto& [vip, total] : totals_.vips) {
      for (auto& [backend, count] : total.backends) visit(count);
    }
  };
  for (const auto& [vip, backends] : growth) {
    if (ignored_.contains(vip)) continue;
    if (vip.protocol == Protocol::tcp) has_tcp_activity_ = true;
    ConnectionTotals::OfVip& total = total_of(vip);
    use_place(total);
    for (const auto& [backend, more] : backends) {
      ConnectionTotals::Count& count = total.backends[backend];
      backend_places_.use(count, each_backend);
      grow(total, more, totals_.other_vips);
      grow(count, more, totals_.other_backends);
    }
  }
}

void ConnectionCounter::discount(const NewConnections& retransmissions) {
  for (const auto& [vip, backends] : retransmissions) {
    for (const auto& [backend, count] : backends) retransmissions_[vip][backend] += count;
  }
}

/// Drops the remainder, because some SYNs are never counted, as with affinity.
NewConnections ConnectionCounter::without_retransmissions(NewConnections growth) {
  auto retransmissions = std::exchange(retransmissions_, {});
  for (auto& [vip, backends] : growth) {
    const auto repeated = retransmissions.find(vip);
    if (repeated == retransmissions.end()) continue;
    for (auto& [backend, count] : backends) count -= std::min(count, repeated->second[backend]);
  }
  return growth;
}

/// Synchronizes the totals with `state`: removes the entries of deleted VIPs and backends, and adds
/// one for each new VIP, and for each new backend that gets a metric series.
void ConnectionCounter::keep(const KernelState& state) {
  const auto present = backends_of(state);
  for (auto each = totals_.vips.begin(); each != totals_.vips.end();) {
    ConnectionTotals::OfVip& total = each->second;
    const auto found = present.find(each->first);
    const bool gone = found == present.end();
    std::erase_if(total.backends, [&](const auto& one) {
      const bool left = gone || !found->second.contains(one.first);
      if (left) backend_places_.leave(one.second);
      return left;
    });
    if (gone) vip_places_.leave(total);
    if (gone && total.connections > 0) {
      if (removed_vips_.size() >= kMaxRemovedVips) removed_vips_.erase(removed_vips_.begin());
      removed_vips_.emplace(each->first, total.connections);
    }
    each = gone ? totals_.vips.erase(each) : std::next(each);
  }
  for (const auto& [vip, backends] : present) {
    if (ignored_.contains(vip)) continue;
    ConnectionTotals::OfVip& total = total_of(vip);
    vip_places_.come(total);
    for (const Endpoint& backend : backends) {
      const auto count = total.backends.try_emplace(backend).first;
      backend_places_.come(count->second);
      // A missing entry reads as 0, and most backends of a large cluster are never used here.
      if (count->second == ConnectionTotals::Count{}) total.backends.erase(count);
    }
  }
}

void ConnectionCounter::next_reading() noexcept {
  vip_places_.next_reading();
  backend_places_.next_reading();
}

std::shared_ptr<const ConnectionTotals> ConnectionCounter::snapshot() const {
  ConnectionTotals copy{{}, totals_.other_vips, totals_.other_backends};
  std::ranges::copy_if(totals_.vips, std::inserter(copy.vips, copy.vips.end()), [](auto& entry) {
    return entry.second != ConnectionTotals::Count{} || !entry.second.backends.empty();
  });
  return std::make_shared<const ConnectionTotals>(std::move(copy));
}

std::shared_ptr<const ConnectionTotals> ConnectionCounter::begin(const KernelState& state) {
  begun_ = true;
  growth_.update(counts_of(state));
  keep(state);
  return snapshot();
}

std::shared_ptr<const ConnectionTotals> ConnectionCounter::update(const KernelState& state,
                                                                  std::vector<SlotCount> removed) {
  if (!begun_) return begin(state);
  next_reading();
  const bool by_backend = !state.backend_connections.empty();
  add(without_retransmissions(growth_.update(
      counts_of(state), by_backend ? kBackendPatience : std::uint8_t{1}, std::move(removed))));
  keep(state);
  return snapshot();
}

std::shared_ptr<const ConnectionTotals> ConnectionCounter::update(std::vector<SlotCount> counts,
                                                                  std::vector<SlotCount> removed) {
  next_reading();
  add(without_retransmissions(growth_.update(std::move(counts), 1, std::move(removed))));
  return snapshot();
}

}  // namespace muster::lb
