#pragma once

#include <cstddef>
#include <map>
#include <vector>

#include "base/cluster_delta.hpp"
#include "cluster/core/rows.hpp"

namespace muster::cluster {

/// Remembers the values that rows had before a batch of records, to compute the changes afterwards.
template <class Rows>
class Touched {
 public:
  using Key = typename Rows::key_type;
  using Row = typename Rows::mapped_type;
  using Value = decltype(Row::value);

  /// `visible` is the number of visible rows.
  Touched(const Rows& rows, std::size_t visible) : rows_{rows}, was_empty_{visible == 0} {}

  /// Call this before changing a row.
  void note(const Key& key) {
    if (was_empty_) return;
    const auto size = before_.size();
    const auto place = before_.try_emplace(before_.end(), key);  // fast for keys in ascending order
    if (before_.size() == size || rows_.empty() || rows_.rbegin()->first < key) return;
    const auto row = rows_.find(key);
    if (row != rows_.end() && is_visible(row->second)) place->second = row->second.value;
  }
  /// Like note(key), without the lookup.
  void note(const typename Rows::value_type& entry) {
    if (was_empty_) return;
    const auto& [key, row] = entry;
    before_.try_emplace(before_.end(), key, is_visible(row) ? row.value : nullptr);
  }

  /// Calls `visit(before, row)` for each touched row. `before` is null if the row was not visible,
  /// and `row` is null if it is not visible now.
  template <class Visit>
  void each(Visit visit) const {
    if (was_empty_) {  // every row is new
      for (const auto& [key, row] : rows_) {
        if (is_visible(row)) visit(Value{}, &row);
      }
      return;
    }
    auto current = rows_.begin();
    for (const auto& [key, before] : before_) {
      // Advance to the first row that is not below `key`. That is usually the next row.
      if (current != rows_.end() && current->first < key) ++current;
      if (current != rows_.end() && current->first < key) current = rows_.lower_bound(key);
      const bool is_present =
          current != rows_.end() && current->first == key && is_visible(current->second);
      visit(before, is_present ? &current->second : nullptr);
    }
  }

  template <class T>
  void finish(std::vector<Change<T>>& changes) const {
    each([&changes](const Value& before, const Row* current) {
      const Value after = current != nullptr ? current->value : nullptr;
      if (before == after || (before && after && *before == *after)) return;
      changes.push_back({before, after});
    });
  }

 private:
  const Rows& rows_;
  const bool was_empty_;
  std::map<Key, Value> before_;
};

}  // namespace muster::cluster
