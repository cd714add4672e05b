#include "dns/core/node_editor.hpp"

#include <algorithm>

#include "base/assert.hpp"
#include "dns/core/octets.hpp"

namespace muster::dns {
namespace {

template <class T>
void append_raw(std::string& to, const T& value) {
  to.append(reinterpret_cast<const char*>(&value), sizeof value);
}

// Calls `visit` once per record type, with the rows of that type.
void for_each_type(auto rows, auto visit) {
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
                                     const ZoneChanges::Part& part, std::uint8_t zone) {
  record_count_change_ = local_count_change_ = 0;
  outgrew_ = false;
  if (!sum_changes(changes, part)) return Outcome::unchanged;
  merge(before);
  NodeHead head{.children = 0, .zone = zone, .name_size = 0, .sets = 0, .large = 0};
  if (before != nullptr) head = NodeView{before}.head();
  children_ = std::max<std::int64_t>(0, children_ + head.children);
  if (rows_.empty() && children_ == 0)
    return before != nullptr ? Outcome::removed : Outcome::unchanged;
  head.children = static_cast<std::uint32_t>(children_);
  write(part.owner(changes.front()), head);
  return Outcome::written;
}

// Sums the changes per record, so that a removal and an addition cancel out. Returns false if
// nothing changes.
bool NodeEditor::sum_changes(std::span<const ZoneChange> changes, const ZoneChanges::Part& part) {
  sums_.clear();
  children_ = 0;
  bool reselect = false;
  for (const ZoneChange& change : changes) {
    if (change.type == 0) {
      children_ += change.count;
      reselect = reselect || change.reselect;
      continue;
    }
    const Row row{part.payload(change), change.count, change.fit ? change.count : 0,
                  change.agents,        change.type,  change.local,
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
  return reselect || children_ != 0 || !sums_.empty();
}

void NodeEditor::keep(Row row) {
  ++record_count_change_;
  if (row.local) ++local_count_change_;
  rows_.push_back(row);
}

// Merges the existing records with sums_ into rows_.
void NodeEditor::merge(const std::byte* before) {
  rows_.clear();
  auto sum = sums_.begin();
  const auto take_new = [&] {
    if (sum->count > 0) keep(*sum);
    ++sum;
  };
  if (before != nullptr) {
    NodeView{before}.each_set([&](const RecordSet& set) {
      record_count_change_ -= static_cast<int>(set.rows());
      for (std::size_t i = 0; i < set.rows(); ++i) {
        const RecordSources sources = set.sources(i);
        Row row{set.payload(i),
                static_cast<std::int32_t>(sources.count),
                static_cast<std::int32_t>(sources.fit),
                sources.agents,
                static_cast<std::uint8_t>(set.type()),
                sources.local,
                /*served=*/true};
        if (row.local) --local_count_change_;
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

// Serves only the best visible records of a type: see Catalog::tell_task().
void NodeEditor::select_served(Rows same_type) const {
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

/// Returns true if differently named tasks on different agents share this address, as on Docker's
/// bridge. No PTR record is then correct for a client. Names on the same agents, as in a pod, have
/// the same average agent hash.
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
  append_raw(node_, head);
  node_ += owner;
  const bool ambiguous = is_ambiguous(owner);
  for_each_type(Rows{rows_}, [&](Rows same_type) {
    select_served(same_type);
    // A CNAME cannot coexist with other records (RFC 2181 §10.1), and cluster records take
    // precedence.
    const bool is_shadowed_cname = same_type[0].type == type::kCname && rows_.size() > 1;
    if (ambiguous || is_shadowed_cname) {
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
  const std::uint8_t record_type = same_type[0].type;
  const bool wide =
      rules.healthy_only || record_type == type::kPtr ||
      std::ranges::any_of(same_type, [](const Row& row) { return row.fit < row.count; });
  const std::size_t prefix_size = wide ? RecordSources::kWide : RecordSources::kNarrow;
  std::size_t longest = 0;
  std::uint32_t served = 0;
  for (const Row& row : same_type) {
    longest = std::max(longest, row.payload.size());
    if (row.served) ++served;
  }
  const std::size_t row_size = prefix_size + longest;
  append_raw(node_, SetHead{static_cast<std::uint32_t>(same_type.size()), served,
                            static_cast<std::uint16_t>(row_size), record_type,
                            wide ? std::uint8_t{1} : std::uint8_t{0}});
  for (const Row& row : same_type) {
    const std::size_t end = node_.size() + row_size;
    const auto count = static_cast<std::uint32_t>(row.count);
    MUSTER_ASSERT(count <= RecordSources::kCount);
    append_raw(node_, count | (row.local ? RecordSources::kLocal : 0) |
                          (row.served ? 0 : RecordSources::kHidden));
    if (wide) {
      append_raw(node_, static_cast<std::uint32_t>(std::max(0, row.fit)));
      append_raw(node_, row.agents);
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
