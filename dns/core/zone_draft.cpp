#include "dns/core/zone_draft.hpp"

#include <algorithm>
#include <limits>
#include <tuple>
#include <utility>

#include <boost/sort/spreadsort/integer_sort.hpp>

#include "dns/core/name_hash.hpp"

namespace muster::dns {
namespace {

std::string_view parent_of(std::string_view wire) {
  return wire.substr(static_cast<std::size_t>(static_cast<unsigned char>(wire[0])) + 1);
}

// The end of the run of changes that begins at `first` and is alike in `what`.
auto end_of_run(auto first, auto last, auto what) {
  return std::find_if(first + 1, last,
                      [&, like = what(*first)](const auto& other) { return what(other) != like; });
}

auto end_of_name(auto first, auto last, const ZoneChanges::Part& of) {
  return std::find_if_not(first + 1, last,
                          [&](const ZoneChange& other) { return of.same_owner(*first, other); });
}

// Calls `visit` with the changes of each name.
void each_name(auto& changes, auto visit) {
  for (auto at = changes.begin(); at != changes.end();) {
    const auto end =
        end_of_run(at, changes.end(), [](const ZoneChange& change) { return change.key; });
    visit(at, end);
    at = end;
  }
}

}  // namespace

std::size_t ZoneDraft::HashName::operator()(std::string_view name) const noexcept {
  return name_hash(seed, name);
}

ZoneDraft::ZoneDraft(const ZoneSnapshot& empty, std::size_t max_names)
    : next_{empty},
      own_(next_.pages_.size()),
      max_names_{max_names},
      parents_{0, HashName{empty.hash_seed()}} {
  for (const Apex& apex : next_.table().apexes) {
    if (!apex.alias) apexes_.at(apex.wire.size()).push_back(&apex);
  }
}

bool ZoneDraft::may_grow(std::size_t changes) const noexcept {
  return ZoneSnapshot::bits_for(next_.size_ + changes) > next_.bits_;
}

void ZoneDraft::merge(ZoneChanges& changes) {
  std::size_t names = 0;
  for (ZoneChanges::Part& part : changes.parts()) {
    sort(part);
    each_name(part.all(), [&](auto, auto) { ++names; });
  }
  if (next_.size_ + names > max_names_) leave_out(changes);
  if (may_grow(names)) grow(ZoneSnapshot::bits_for(next_.size_ + names));
  const auto shard = [this](const ZoneChange& change) { return change.key >> (64 - next_.bits_); };
  for (const ZoneChanges::Part& part : changes.parts()) {
    const Changes all = part.all();
    for (auto at = all.begin(); at != all.end();) {
      const auto end = end_of_run(at, all.end(), shard);
      merge_shard(shard(*at), {at, end}, part);
      at = end;
    }
  }
  std::vector<std::pair<std::string, int>> above;
  for (const auto& [name, by] : parents_) {
    if (by != 0) above.emplace_back(name, by);
  }
  parents_ = Parents{0, HashName{next_.seed_}};
  changes.clear();
  for (const auto& [name, by] : above) {
    changes.add(name, {.key = name_hash(next_.seed_, name), .count = by});
  }
}

// By key, and then as a node has its records.
void ZoneDraft::sort(ZoneChanges::Part& part) {
  boost::sort::spreadsort::integer_sort(
      part.all().begin(), part.all().end(),
      [](const ZoneChange& change, unsigned shift) { return change.key >> shift; },
      [](const ZoneChange& a, const ZoneChange& b) { return a.key < b.key; });
  const auto owner = [&](const ZoneChange& change) { return part.owner(change); };
  const auto place = [&](const ZoneChange& change) {
    return std::tuple{change.type, part.payload(change)};
  };
  each_name(part.all(), [&](auto first, auto end) {
    if (end - first == 1) return;
    // Two names with one key are hardly ever met.
    const bool one_name = end_of_name(first, end, part) == end;
    std::sort(first, end, [&](const ZoneChange& a, const ZoneChange& b) {
      if (!one_name && owner(a) != owner(b)) return owner(a) < owner(b);
      return place(a) < place(b);
    });
  });
}

// At the bound new names stay out, those first that came last.
void ZoneDraft::leave_out(ZoneChanges& changes) {
  std::vector<std::pair<std::uint32_t, std::uint64_t>> fresh;  // when each came first, and its key
  for (ZoneChanges::Part& part : changes.parts()) {
    each_name(part.all(), [&](auto first, auto end) {
      const ShardView shard = next_.shard_of(first->key);
      const std::size_t place = shard.place_of(first->key, next_.bits_);
      std::int64_t more = 0;
      std::uint32_t order = first->order;
      for (auto at = first; at != end; ++at) {
        more += at->count;
        order = std::min(order, at->order);
      }
      const bool known = place < shard.size() && shard.key(place) == first->key;
      if (more > 0 && !known) fresh.emplace_back(order, first->key);
    });
  }
  const std::size_t room = max_names_ - std::min(max_names_, next_.size_);
  if (fresh.size() <= room) return;
  full_ = true;
  std::ranges::sort(fresh);
  std::vector<std::uint64_t> out;
  for (std::size_t i = room; i < fresh.size(); ++i) out.push_back(fresh[i].second);
  std::ranges::sort(out);
  for (ZoneChanges::Part& part : changes.parts()) {
    std::erase_if(part.all(), [&](const ZoneChange& change) {
      return std::ranges::binary_search(out, change.key);
    });
  }
}

void ZoneDraft::merge_shard(std::size_t index, Changes changes, const ZoneChanges::Part& of) {
  const ShardView old = next_.shard(index);
  // Their texts lie in the order in which they came: each would be waited for by itself.
  for (const ZoneChange& change : changes) {
    __builtin_prefetch(of.owner(change).data());
    __builtin_prefetch(of.payload(change).data());
  }
  bool begun = false;
  std::size_t copied = 0;  // of the old names
  std::size_t at = 0;
  for (auto first = changes.begin(); first != changes.end();) {
    const auto end = end_of_name(first, changes.end(), of);
    const std::uint64_t key = first->key;
    const std::string_view name = of.owner(*first);
    const auto name_at = [&] { return NodeView{old.node(at)}.name(); };
    while (at < old.size() && (old.key(at) < key || (old.key(at) == key && name_at() < name))) {
      ++at;
    }
    const bool known = at < old.size() && old.key(at) == key && name_at() == name;
    const std::byte* const before = known ? old.node(at) : nullptr;
    const auto zone = known ? NodeView{before}.zone() : zone_of(name);
    const Changes own{first, end};
    first = end;
    if (!zone) continue;
    const auto outcome = editor_.edit(before, own, of, *zone);
    if (outcome == NodeEditor::Outcome::same) continue;
    if (!std::exchange(begun, true)) writer_.begin();
    writer_.copy(old, copied, at);
    copied = at + (known ? 1 : 0);
    if (outcome == NodeEditor::Outcome::made) writer_.add(key, editor_.node());
    if (known != (outcome == NodeEditor::Outcome::made)) note(name, *zone, known ? -1 : 1);
    records_ += static_cast<std::size_t>(editor_.more_records());
    local_records_ += static_cast<std::size_t>(editor_.more_local());
    if (editor_.outgrew()) outgrown_.emplace_back(name);
  }
  if (!begun) return;
  writer_.copy(old, copied, old.size());
  put(index, writer_.finish());
}

// A name has come or gone. An empty non-terminal is a name too: without it a resolver that trusts
// NXDOMAIN (RFC 8020) loses everything below.
void ZoneDraft::note(std::string_view name, std::uint8_t zone, int by) {
  next_.size_ += static_cast<std::size_t>(by);
  const Zone& in = next_.table().zones[zone];
  if (!in.partial && name != in.apex) parents_[parent_of(name)] += by;
}

std::optional<std::uint8_t> ZoneDraft::zone_of(std::string_view wire) const noexcept {
  for (std::string_view suffix = wire; suffix.size() > 1; suffix = parent_of(suffix)) {
    for (const Apex* apex : apexes_[suffix.size()]) {
      if (apex->wire == suffix) return apex->zone;
    }
  }
  return std::nullopt;
}

void ZoneDraft::put(std::size_t index, ShardBlock shard) {
  changed_ = true;
  Page*& own = own_[index / ZoneSnapshot::kPage];
  if (own == nullptr) {
    auto& page = next_.pages_[index / ZoneSnapshot::kPage];
    auto copy = std::make_shared<Page>(*page);
    own = copy.get();
    page = std::move(copy);
  }
  own->shards[index % ZoneSnapshot::kPage] = std::move(shard);
}

// Each shard becomes a few, which follow each other.
void ZoneDraft::grow(unsigned bits) {
  const ZoneSnapshot before = next_;
  const std::size_t into = std::size_t{1} << (bits - before.bits_);
  next_.bits_ = bits;
  next_.pages_.clear();
  own_.clear();
  for (std::size_t i = 0; i < before.pages_.size() * into; ++i) {
    auto page = std::make_shared<Page>();
    own_.push_back(page.get());
    next_.pages_.push_back(std::move(page));
  }
  for (std::size_t i = 0; i < before.parts(); ++i) {
    const ShardView from = before.shard(i);
    std::size_t at = 0;
    for (std::size_t to = i * into; to < (i + 1) * into; ++to) {
      const std::size_t first = at;
      while (at < from.size() && from.key(at) >> (64 - bits) == to) ++at;
      writer_.begin();
      writer_.copy(from, first, at);
      put(to, writer_.finish());
    }
  }
}

void ZoneDraft::reconsider_local(ZoneChanges& changes) const {
  if (local_records_ == 0) return;
  next_.for_each([&](NodeView node) {
    bool any = false;
    node.each_set([&](const RecordSet& set) {
      for (std::size_t row = 0; row < set.rows(); ++row) any = any || set.givers(row).local;
    });
    if (any) changes.add(node.name(), {.key = name_hash(next_.seed_, node.name()), .anew = true});
  });
}

std::shared_ptr<const ZoneSnapshot> ZoneDraft::finish(std::uint32_t serial, bool complete) {
  next_.serial_ = serial;
  next_.complete_ = complete;
  own_.assign(next_.pages_.size(), nullptr);
  changed_ = false;
  return std::make_shared<const ZoneSnapshot>(next_);
}

}  // namespace muster::dns
