#include "edge/core/culprit_search.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

namespace muster::edge {

void CulpritSearch::record_failure(const ConfigItems& untested) {
  if (untested.empty()) {
    baseline_failed_ = true;
    return;
  }
  // The same set fails twice if its items depend on each other, and so cannot be tried separately.
  if (untested.size() == 1 || !failed_sets_.insert(untested).second) {
    culprits_.insert(untested.begin(), untested.end());
    while (culprits_.size() > kMaxCulprits) culprits_.erase(culprits_.begin());
    needs_confirmation_ = true;
    return;
  }
  const auto middle = std::next(untested.begin(), std::ssize(untested) / 2);
  batches_.emplace_front(middle, untested.end());
  batches_.emplace_front(untested.begin(), middle);
}

bool CulpritSearch::record_success() {
  needs_confirmation_ = false;
  if (batches_.empty()) failed_sets_.clear();
  // If even the last known good configuration failed, the culprits may have been innocent.
  return std::exchange(baseline_failed_, false) && !std::exchange(culprits_, {}).empty();
}

void CulpritSearch::withhold(const ConfigItems& items) {
  if (!items.empty()) batches_.push_back(items);
}

bool CulpritSearch::release_next() {
  if (batches_.empty()) return false;
  batches_.pop_front();
  return true;
}

bool CulpritSearch::retry_app_culprits() {
  ConfigItems apps = culprits_;
  std::erase_if(apps, [](const ConfigItem& item) { return item.kind == ConfigItem::Kind::file; });
  for (const ConfigItem& item : apps) culprits_.erase(item);
  withhold(apps);
  return !apps.empty();
}

bool CulpritSearch::is_withheld(const ConfigItem& item) const {
  return std::ranges::any_of(batches_,
                             [&](const ConfigItems& batch) { return batch.contains(item); });
}

}  // namespace muster::edge
