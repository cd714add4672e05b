#include "cluster/core/vip_allocator.hpp"

#include <algorithm>
#include <tuple>
#include <utility>

namespace muster::cluster {
namespace {

constexpr std::size_t kMaxAllocatorProblems = 64;

// By the clock first: in the halves of a partition the numbers are counted apart.
bool older(const VipRecord& a, const VipRecord& b) {
  return std::tie(a.term, a.since_seconds, a.sequence, a.allocation.name) <
         std::tie(b.term, b.since_seconds, b.sequence, b.allocation.name);
}

}  // namespace

std::vector<VipUse> vip_uses(const Task& task) {
  std::vector<VipUse> uses;
  for (const TaskPort& port : task.ports) {
    if (port.vips.empty()) continue;
    const auto has = [&port](Family family) {
      return std::any_of(port.endpoints.begin(), port.endpoints.end(),
                         [family](const Endpoint& e) { return e.address.family() == family; });
    };
    const bool v4 = has(Family::v4);
    const bool v6 = has(Family::v6);
    for (const VipLabel& label : port.vips) uses.push_back({label.host, v4, v6});
  }
  return uses;
}

void VipAllocator::use(const VipUse& use) {
  if (const auto* address = std::get_if<IpAddress>(&use.host)) {
    const bool first = ++explicit_[*address] == 1;
    const auto owner = owner_.find(*address);
    if (first && owner != owner_.end()) {
      complain("vip_address", "VIP " + address->to_string(),
               "the address was already allocated to the named VIP " + owner->second.str() +
                   "; choose an address outside the range of named VIPs");
    }
    return;
  }
  const auto& name = std::get<VipName>(use.host);
  Uses& uses = uses_[name];
  ++uses.all;
  uses.v4 += use.v4 ? 1U : 0U;
  uses.v6 += use.v6 ? 1U : 0U;
  touched_.insert(name);
}

void VipAllocator::release(const VipUse& use) {
  if (const auto* address = std::get_if<IpAddress>(&use.host)) {
    const auto count = explicit_.find(*address);
    if (count == explicit_.end()) return;
    if (--count->second == 0) {
      explicit_.erase(count);
      freed_ = true;
    }
    return;
  }
  const auto& name = std::get<VipName>(use.host);
  const auto uses = uses_.find(name);
  if (uses == uses_.end()) return;
  --uses->second.all;
  uses->second.v4 -= use.v4 ? 1U : 0U;
  uses->second.v6 -= use.v6 ? 1U : 0U;
  touched_.insert(name);
}

std::vector<VipAllocator::Changed> VipAllocator::settle(std::int64_t wall_seconds,
                                                        std::size_t limit) {
  std::vector<Changed> changed;
  note_ended(changed);
  // What is there already first, so that nothing in use can be evicted for something new.
  for (; !touched_.empty() && limit > 0; --limit) {
    settle_touched(touched_.extract(touched_.begin()).value(), wall_seconds, changed);
  }
  if (!touched_.empty()) return changed;
  retry_starved(wall_seconds, limit, changed);
  if (retry_from_) return changed;
  for (; !wanting_.empty() && limit > 0; --limit) {
    settle_wanting(wanting_.extract(wanting_.begin()).value(), wall_seconds, changed);
  }
  if (!wanting_.empty()) return changed;
  report_starved();
  for (const VipName& name : std::exchange(disputed_, {})) {
    const auto entry = entries_.find(name);
    if (entry != entries_.end()) changed.emplace_back(name, entry->second);
  }
  return changed;
}

void VipAllocator::retry_starved(std::int64_t wall_seconds, std::size_t& limit,
                                 std::vector<Changed>& changed) {
  if (std::exchange(freed_, false)) {
    full_v4_ = full_v6_ = full_names_ = false;
    retry_from_ = 0;
  }
  for (; retry_from_ && limit > 0; --limit) {
    const auto next = queue_.lower_bound(*retry_from_);
    if (next == queue_.end()) return retry_from_.reset();
    retry_from_ = next->first + 1;
    settle_wanting(VipName{next->second}, wall_seconds, changed);
  }
}

void VipAllocator::note_ended(std::vector<Changed>& changed) {
  for (VipName& name : ended_) changed.emplace_back(std::move(name), std::nullopt);
  ended_.clear();
}

void VipAllocator::settle_touched(const VipName& name, std::int64_t wall_seconds,
                                  std::vector<Changed>& changed) {
  const auto uses = uses_.find(name);
  const bool used = uses != uses_.end() && uses->second.all > 0;
  if (!used) {
    if (uses != uses_.end()) uses_.erase(uses);
    feed(name);
    wanting_.erase(name);
  }
  const auto entry = entries_.find(name);
  if (entry == entries_.end()) {
    if (used) wanting_.insert(name);
    return;
  }
  auto& unused_since = entry->second.unused_since_seconds;
  if (used != unused_since.has_value()) {
    if (used) wanting_.insert(name);  // perhaps a further family
    return;
  }
  if (used) {
    unused_.erase({*unused_since, name});
    unused_since.reset();
    wanting_.insert(name);
  } else {
    unused_since = wall_seconds;
    unused_.emplace(wall_seconds, name);
    freed_ = true;
  }
  changed.emplace_back(name, entry->second);
}

void VipAllocator::settle_wanting(const VipName& name, std::int64_t wall_seconds,
                                  std::vector<Changed>& changed) {
  const auto known = entries_.find(name);
  VipRecord record = known != entries_.end() ? known->second : VipRecord{};
  record.allocation.name = name;
  const bool gained = assign(record, uses_[name]);
  note_ended(changed);
  if (record.allocation.v6 && uses_[name].v6 == 0) only_ipv4_.insert(name);
  if (!gained) return;
  if (known == entries_.end()) {
    record.sequence = next_sequence_++;
    record.since_seconds = wall_seconds;
  }
  entries_.insert_or_assign(name, record);
  changed.emplace_back(name, std::move(record));
  disputed_.erase(name);
}

std::vector<VipAllocator::Changed> VipAllocator::release_unused_ipv6() {
  std::vector<Changed> changed;
  for (const VipName& name : std::exchange(only_ipv4_, {})) {
    const auto uses = uses_.find(name);
    const auto entry = entries_.find(name);
    if (uses == uses_.end() || uses->second.v4 == 0 || uses->second.v6 > 0) continue;
    if (entry == entries_.end()) continue;
    VipAllocation& allocation = entry->second.allocation;
    if (!allocation.v4 || !allocation.v6) continue;
    owner_.erase(*allocation.v6);
    allocation.v6.reset();
    freed_ = true;
    changed.emplace_back(name, entry->second);
  }
  return changed;
}

void VipAllocator::claim(const VipRecord& theirs, std::int64_t wall_seconds) {
  const VipName& name = theirs.allocation.name;
  const auto known = entries_.find(name);
  if (known == entries_.end() && entries_.size() >= options_.max_allocations) return;
  VipRecord record = theirs;
  record.former.clear();
  if (known != entries_.end()) record = known->second;
  const bool wins = known == entries_.end() || older(theirs, record);
  if (known == entries_.end()) record.allocation = {name, {}, {}};
  const auto settle = [&](const std::optional<IpAddress>& theirs_at, std::optional<IpAddress>& at,
                          const AddressRange& range) {
    if (!theirs_at || theirs_at == at) return;
    const bool takes = (wins || !at) && range.contains(*theirs_at) &&
                       take_address(*theirs_at, theirs, wall_seconds);
    if (!takes) return retire(record, *theirs_at, wall_seconds);
    unindex_former(record);
    std::erase(record.former, *theirs_at);  // it comes back
    index_former(record);
    if (at) {
      owner_.erase(*at);
      retire(record, *at, wall_seconds);
    }
    at = theirs_at;
    owner_.insert_or_assign(*at, name);
  };
  settle(theirs.allocation.v4, record.allocation.v4, options_.v4);
  settle(theirs.allocation.v6, record.allocation.v6, options_.v6);
  if (wins) {
    record.since_seconds = theirs.since_seconds;
    record.sequence = theirs.sequence;
    next_sequence_ = std::max(next_sequence_, theirs.sequence + 1);
  }
  if (known == entries_.end()) record.unused_since_seconds.reset();  // settle() finds out
  touched_.insert(name);
  disputed_.insert(name);
  freed_ = true;
  entries_.insert_or_assign(name, std::move(record));
}

/// Free, or another name's by a younger allocation, which then loses it.
bool VipAllocator::take_address(const IpAddress& address, const VipRecord& claim,
                                std::int64_t wall_seconds) {
  if (explicit_.contains(address)) return false;
  const auto owner = owner_.find(address);
  if (owner == owner_.end()) return true;
  const VipName name = owner->second;
  VipRecord& loser = entries_.at(name);
  if (older(loser, claim)) return false;
  owner_.erase(owner);
  auto& slot = address.is_v4() ? loser.allocation.v4 : loser.allocation.v6;
  slot.reset();
  touched_.insert(name);
  if (loser.unused_since_seconds) {
    ended_.push_back(name);
    drop(name);
  } else {
    retire(loser, address, wall_seconds);
    disputed_.insert(name);
  }
  return true;
}

void VipAllocator::retire(VipRecord& record, const IpAddress& address, std::int64_t wall_seconds) {
  unindex_former(record);
  auto& former = record.former;
  std::erase(former, address);
  if (former.size() >= kMaxFormerAddresses) former.erase(former.begin());
  former.push_back(address);
  record.former_until_seconds = wall_seconds + options_.former.count();
  index_former(record);
}

void VipAllocator::index_former(const VipRecord& record) {
  if (record.former.empty()) return;
  for (const IpAddress& at : record.former) former_.insert_or_assign(at, record.allocation.name);
  former_until_.emplace(record.former_until_seconds, record.allocation.name);
}

void VipAllocator::unindex_former(const VipRecord& record) {
  if (record.former.empty()) return;
  for (const IpAddress& at : record.former) former_.erase(at);
  former_until_.erase({record.former_until_seconds, record.allocation.name});
  freed_ = true;
}

/// Fills the families that are used and have no address yet; true if one was found.
bool VipAllocator::assign(VipRecord& record, const Uses& uses) {
  const VipName& name = record.allocation.name;
  bool gained = false;
  bool failed = false;
  const auto fill = [&](std::size_t count, std::optional<IpAddress>& slot,
                        const AddressRange& range, bool& full) {
    if (count == 0 || slot) return;
    slot = choose(name, range, full);
    if (!slot) {
      failed = true;
      return;
    }
    owner_.emplace(*slot, name);
    gained = true;
  };
  fill(uses.v4, record.allocation.v4, options_.v4, full_v4_);
  fill(uses.v6, record.allocation.v6, options_.v6, full_v6_);
  if (failed) {
    starve(name, full_names_ && !entries_.contains(name));
  } else {
    feed(name);
  }
  return gained;
}

void VipAllocator::starve(const VipName& name, bool too_many_names) {
  const auto [place, fresh] = starved_.try_emplace(name, next_place_);
  if (!fresh) return;
  queue_.emplace(next_place_++, name);
  News& news = too_many_names ? starved_by_names_ : starved_by_range_;
  if (news.count++ == 0) news.first = name;
}

void VipAllocator::feed(const VipName& name) {
  const auto place = starved_.find(name);
  if (place == starved_.end()) return;
  queue_.erase(place->second);
  starved_.erase(place);
}

/// One line, however many there are.
void VipAllocator::report_starved() {
  const auto report = [this](News& news, const char* kind, const std::string& what) {
    if (news.count == 0) return;
    const std::string others =
        news.count == 1 ? "" : " and " + std::to_string(news.count - 1) + " more";
    complain(kind, "VIP " + news.first.str() + others,
             what + " (VIPs waiting for an address: " + std::to_string(starved_.size()) + ")");
    news = {};
  };
  report(starved_by_range_, "vip_range",
         "cannot allocate an address: the VIP range is exhausted; enlarge lb.vip_range_v4 or "
         "lb.vip_range_v6, or declare fewer named VIPs");
  report(starved_by_names_, "vip_limit",
         "cannot allocate an address: the limit of " + std::to_string(options_.max_allocations) +
             " named VIPs is reached; declare fewer named VIPs");
}

bool VipAllocator::is_free(const IpAddress& address) const {
  return !owner_.contains(address) && !explicit_.contains(address) && !former_.contains(address);
}

/// Of the places that `name` prefers, or near one. Names can be made up to crowd around the first.
std::optional<IpAddress> VipAllocator::find_near(const VipName& name,
                                                 const AddressRange& range) const {
  constexpr int kPlaces = 8;
  constexpr int kNeighbours = 64;
  for (int place = 0; place < kPlaces; ++place) {
    IpAddress address = preferred_address(
        place == 0 ? name.str() : std::to_string(place) + '/' + name.str(), range);
    for (int i = 0; i < kNeighbours; ++i, address = next_address(address, range)) {
      if (is_free(address)) return address;
    }
  }
  return std::nullopt;
}

/// `full`: whether `range` is, as far as was seen.
std::optional<IpAddress> VipAllocator::choose(const VipName& name, const AddressRange& range,
                                              bool& full) {
  const bool known = entries_.contains(name);
  if (full || (full_names_ && !known)) return std::nullopt;
  for (;;) {
    const bool room = known || entries_.size() < options_.max_allocations;
    if (room) {
      if (const auto near = find_near(name, range)) return near;
      // Of more addresses than are taken, one is free: no more need to be looked at.
      const std::size_t limit = owner_.size() + explicit_.size() + former_.size() + 1;
      const IpAddress start = preferred_address(name.str(), range);
      IpAddress address = start;
      for (std::size_t i = 0; i < limit; ++i) {
        if (is_free(address)) return address;
        address = next_address(address, range);
        if (address == start) break;
      }
    }
    if (!evict_oldest_unused(room ? &range : nullptr)) {
      (room ? full : full_names_) = true;
      return std::nullopt;
    }
  }
}

/// With a range: the oldest that has an address in it.
bool VipAllocator::evict_oldest_unused(const AddressRange* range) {
  for (const auto& [since, name] : unused_) {
    const VipAllocation& allocation = entries_.at(name).allocation;
    const bool helps = range == nullptr || (allocation.v4 && range->contains(*allocation.v4)) ||
                       (allocation.v6 && range->contains(*allocation.v6));
    if (!helps) continue;
    ended_.push_back(name);
    drop(VipName{name});
    return true;
  }
  return false;
}

std::vector<VipAllocator::Changed> VipAllocator::expire(std::int64_t wall_seconds) {
  std::vector<Changed> changed;
  while (!unused_.empty() && unused_.begin()->first <= wall_seconds - options_.retention.count()) {
    const VipName name = unused_.begin()->second;
    const auto uses = uses_.find(name);
    if (uses != uses_.end() && uses->second.all > 0) {  // again, which settle() will say
      unused_.erase(unused_.begin());
      continue;
    }
    drop(name);
    changed.emplace_back(name, std::nullopt);
  }
  while (!former_until_.empty() && former_until_.begin()->first <= wall_seconds) {
    const VipName name = former_until_.begin()->second;
    VipRecord& record = entries_.at(name);
    unindex_former(record);
    record.former.clear();
    record.former_until_seconds = 0;
    changed.emplace_back(name, record);
  }
  return changed;
}

std::optional<std::int64_t> VipAllocator::next_expiry() const {
  std::optional<std::int64_t> next;
  if (!unused_.empty()) next = unused_.begin()->first + options_.retention.count();
  if (!former_until_.empty() && (!next || former_until_.begin()->first < *next)) {
    next = former_until_.begin()->first;
  }
  return next;
}

bool VipAllocator::adopt(const VipRecord& given) {
  VipRecord record = given;
  const VipName& name = record.allocation.name;
  if (entries_.contains(name)) drop(name);
  touched_.insert(name);
  next_sequence_ = std::max(next_sequence_, record.sequence + 1);
  const auto keep = [&](std::optional<IpAddress>& slot, const AddressRange& range) {
    if (!slot) return;
    const auto owner = owner_.find(*slot);
    if (!range.contains(*slot)) {
      slot.reset();  // the configured range has changed
    } else if (owner != owner_.end()) {
      const VipName other = owner->second;
      if (older(entries_.at(other), record)) {
        slot.reset();
      } else {
        ended_.push_back(other);
        touched_.insert(other);
        drop(other);
      }
    }
  };
  keep(record.allocation.v4, options_.v4);
  keep(record.allocation.v6, options_.v6);
  const bool room = entries_.size() < options_.max_allocations;
  if (!room || (!record.allocation.v4 && !record.allocation.v6)) {
    ended_.push_back(name);
    return false;
  }
  for (const auto& slot : {record.allocation.v4, record.allocation.v6}) {
    if (slot) owner_.emplace(*slot, name);
  }
  if (record.unused_since_seconds) {
    unused_.emplace(*record.unused_since_seconds, name);
    freed_ = true;
  }
  index_former(record);
  entries_.emplace(name, record);
  std::erase(ended_, name);  // it had lost its address to another, and was given this one
  return true;
}

void VipAllocator::drop(const VipName& name) {
  const auto entry = entries_.find(name);
  if (entry == entries_.end()) return;
  const VipRecord& record = entry->second;
  if (record.allocation.v4) owner_.erase(*record.allocation.v4);
  if (record.allocation.v6) owner_.erase(*record.allocation.v6);
  if (record.unused_since_seconds) unused_.erase({*record.unused_since_seconds, name});
  unindex_former(record);
  entries_.erase(entry);
  freed_ = true;
}

std::vector<Problem> VipAllocator::take_problems() {
  return std::exchange(problems_, {});
}

void VipAllocator::complain(std::string kind, std::string where, std::string what) {
  if (problems_.size() >= kMaxAllocatorProblems) return;
  problems_.push_back({std::move(kind), std::move(where), std::move(what)});
}

}  // namespace muster::cluster
