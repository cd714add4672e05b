#include "dns/core/node_editor.hpp"

#include <algorithm>

#include "base/assert.hpp"
#include "dns/core/octets.hpp"

namespace muster::dns {
namespace {

template <class T>
void put_as_is(std::string& to, const T& value) {
  to.append(reinterpret_cast<const char*>(&value), sizeof value);
}

// Calls `visit` with the rows of each type.
void by_type(auto rows, auto visit) {
  for (auto at = rows.begin(); at != rows.end();) {
    const auto end =
        std::find_if(at, rows.end(), [&](const auto& row) { return row.type != at->type; });
    visit(rows.subspan(static_cast<std::size_t>(at - rows.begin()),
                       static_cast<std::size_t>(end - at)));
    at = end;
  }
}

}  // namespace

NodeEditor::Outcome NodeEditor::edit(const std::byte* before, std::span<const ZoneChange> changes,
                                     const ZoneChanges::Part& of, std::uint8_t zone) {
  more_records_ = more_local_ = 0;
  outgrew_ = false;
  if (!add_up(changes, of)) return Outcome::same;
  merge(before);
  NodeHead head{.children = 0, .zone = zone, .name_size = 0, .sets = 0, .large = 0};
  if (before != nullptr) head = NodeView{before}.head();
  children_ = std::max<std::int64_t>(0, children_ + head.children);
  if (rows_.empty() && children_ == 0) return before != nullptr ? Outcome::gone : Outcome::same;
  head.children = static_cast<std::uint32_t>(children_);
  write(of.owner(changes.front()), head);
  return Outcome::made;
}

// A record that goes and comes again has not changed. False: nothing has.
bool NodeEditor::add_up(std::span<const ZoneChange> changes, const ZoneChanges::Part& of) {
  sums_.clear();
  children_ = 0;
  bool anew = false;
  for (const ZoneChange& change : changes) {
    if (change.type == 0) {
      children_ += change.count;
      anew = anew || change.anew;
      continue;
    }
    const Row row{of.payload(change), change.count, change.fit ? change.count : 0,
                  change.agents,      change.type,  change.local,
                  /*served=*/true};
    if (sums_.empty() || !(sums_.back() == row)) {
      sums_.push_back(row);
      continue;
    }
    Row& sum = sums_.back();
    sum.count += row.count;
    sum.fit += row.fit;
    sum.agents += row.agents;
    sum.local = sum.local && row.local;
  }
  std::erase_if(sums_,
                [](const Row& sum) { return sum.count == 0 && sum.fit == 0 && sum.agents == 0; });
  return anew || children_ != 0 || !sums_.empty();
}

void NodeEditor::keep(Row row) {
  ++more_records_;
  if (row.local) ++more_local_;
  rows_.push_back(row);
}

// What was there, with the sums added, into rows_.
void NodeEditor::merge(const std::byte* before) {
  rows_.clear();
  auto sum = sums_.begin();
  const auto take_new = [&] {
    if (sum->count > 0) keep(*sum);
    ++sum;
  };
  if (before != nullptr) {
    NodeView{before}.each_set([&](const RecordSet& set) {
      more_records_ -= static_cast<int>(set.rows());
      for (std::size_t i = 0; i < set.rows(); ++i) {
        const Givers givers = set.givers(i);
        Row row{set.payload(i),
                static_cast<std::int32_t>(givers.count),
                static_cast<std::int32_t>(givers.fit),
                givers.agents,
                static_cast<std::uint8_t>(set.type()),
                givers.local,
                /*served=*/true};
        if (row.local) --more_local_;
        while (sum != sums_.end() && *sum < row) take_new();
        if (sum != sums_.end() && *sum == row) {
          row.count += sum->count;
          row.fit += sum->fit;
          row.agents += sum->agents;
          ++sum;
        }
        if (row.count > 0) keep(row);
      }
    });
  }
  while (sum != sums_.end()) take_new();
}

// Serves the best records of a type that are not hidden: fit before unfit before last resort.
void NodeEditor::choose(Rows same_type) const {
  const auto hidden = [this](const Row& row) { return row.local && rules.hide_local; };
  const auto rank = [](const Row& row) {
    if (row.fit > 0) return 2;
    const bool last_resort =
        row.type != type::kPtr && row.agents == static_cast<std::uint32_t>(row.count);
    return last_resort ? 0 : 1;
  };
  int best = 0;
  for (const Row& row : same_type) {
    if (!hidden(row)) best = std::max(best, rank(row));
  }
  for (Row& row : same_type) row.served = rank(row) == best && !hidden(row);
}

/// An address that tasks of other names have on other agents is one that every node gives out, like
/// those of Docker's bridge: none of the names is right for a client. Where the names are on the
/// same agents, as in a pod, so is the share of each agent in the sums.
bool NodeEditor::is_ambiguous(std::string_view owner) const {
  if (rows_.size() < 2) return false;
  const Row* first = nullptr;
  for (const Row& row : rows_) {
    if (row.type != type::kPtr) continue;
    const auto target = RecordTarget::read(row.type, row.payload.data(), owner);
    if (!std::string{target.own}.append(target.shared).ends_with(rules.domain)) continue;
    if (first == nullptr) {
      first = &row;
    } else if (row.agents * static_cast<std::uint32_t>(first->count) !=
               first->agents * static_cast<std::uint32_t>(row.count)) {
      return true;
    }
  }
  return false;
}

void NodeEditor::write(std::string_view owner, NodeHead head) {
  const bool was_large = head.large != 0;
  head.name_size = static_cast<std::uint8_t>(owner.size());
  head.sets = head.large = 0;
  node_.clear();
  put_as_is(node_, head);
  node_ += owner;
  const bool nobody = is_ambiguous(owner);
  by_type(Rows{rows_}, [&](Rows same_type) {
    choose(same_type);
    // A CNAME stands alone (RFC 2181 §10.1); what the cluster says goes before it.
    const bool aside = same_type[0].type == type::kCname && rows_.size() > 1;
    if (nobody || aside) {
      for (Row& row : same_type) row.served = false;
    }
    write_set(same_type);
    ++head.sets;
    if (reply_size(owner, same_type) > kMaxInReply) head.large = 1;
  });
  outgrew_ = head.large != 0 && !was_large;
  std::memcpy(node_.data(), &head, sizeof head);
}

void NodeEditor::write_set(Rows same_type) {
  const std::uint8_t of = same_type[0].type;
  const bool wide =
      rules.healthy_only || of == type::kPtr ||
      std::ranges::any_of(same_type, [](const Row& row) { return row.fit < row.count; });
  const std::size_t before = wide ? Givers::kWide : Givers::kNarrow;
  std::size_t longest = 0;
  std::uint32_t served = 0;
  for (const Row& row : same_type) {
    longest = std::max(longest, row.payload.size());
    if (row.served) ++served;
  }
  const std::size_t row_size = before + longest;
  put_as_is(node_, SetHead{static_cast<std::uint32_t>(same_type.size()), served,
                           static_cast<std::uint16_t>(row_size), of,
                           wide ? std::uint8_t{1} : std::uint8_t{0}});
  for (const Row& row : same_type) {
    const std::size_t end = node_.size() + row_size;
    const auto count = static_cast<std::uint32_t>(row.count);
    MUSTER_ASSERT(count <= Givers::kCount);
    put_as_is(node_, count | (row.local ? Givers::kLocal : 0) | (row.served ? 0 : Givers::kHidden));
    if (wide) {
      put_as_is(node_, static_cast<std::uint32_t>(std::max(0, row.fit)));
      put_as_is(node_, row.agents);
    }
    node_ += row.payload;
    node_.resize(end);
  }
}

std::size_t NodeEditor::reply_size(std::string_view owner, Rows same_type) const {
  if (same_type.size() < kMaxInReply / (kFixedSize + 6 + Name::kMaxWireSize)) return 0;
  std::size_t size = 0;
  for (const Row& row : same_type) {
    if (!row.served) continue;
    const std::size_t address = address_size(row.type);
    size += kFixedSize +
            (address != 0 ? address
                          : RecordTarget::read(row.type, row.payload.data(), owner).data_size());
  }
  return size;
}

}  // namespace muster::dns
