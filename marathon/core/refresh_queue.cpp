#include "marathon/core/refresh_queue.hpp"

#include <algorithm>

namespace muster::marathon {
namespace {

constexpr int kIdleFactor = 10;  // list requests use at most a tenth of the time
/// A request for one app is weighed as this many entries of the list.
constexpr std::size_t kRequestCost = 10;

}  // namespace

void RefreshQueue::add(const std::string& app, TimePoint now) {
  const auto known = apps_.find(app);
  if (overflowed_ || (known != apps_.end() && known->second.due)) return;
  if (queued_ >= capacity_) {
    overflowed_ = true;
    return add_all(now);
  }
  add(apps_[app], now);
  ++queued_;
}

void RefreshQueue::add_all(TimePoint now) {
  if (!all_.due) add(all_, now);
}

void RefreshQueue::set_app_count(std::size_t apps) noexcept {
  capacity_ = std::max(kMaxApps, apps / kRequestCost);
}

std::optional<RefreshQueue::Request> RefreshQueue::next() const {
  std::optional<Request> first;
  if (all_.due) first = Request{{}, *all_.due};
  for (const auto& [app, item] : apps_) {
    if (item.due && (!first || *item.due < first->due)) first = Request{app, *item.due};
  }
  return first;
}

void RefreshQueue::start(const std::string& app, TimePoint now) {
  if (app.empty()) {
    // The window allows for app requests that delayed the list request.
    start(all_, now, all_.interval + kMaxInterval / 4, kMaxInterval);
    for (auto& [id, item] : apps_) item.due.reset();
    queued_ = 0;
    overflowed_ = false;
  } else if (const auto item = apps_.find(app); item != apps_.end()) {
    if (item->second.due) --queued_;
    start(item->second, now, 2 * item->second.interval, kMaxInterval / 4);
  }
  // An idle app restarts at the minimum interval, so its entry can be dropped.
  std::erase_if(apps_, [now](const auto& entry) {
    const Entry& item = entry.second;
    return !item.due && (!item.last_start || now - *item.last_start > 2 * kMaxInterval);
  });
}

void RefreshQueue::record_list_duration(Duration time) noexcept {
  all_.interval = std::max(all_.interval, std::min(time * kIdleFactor, kMaxSlowInterval));
}

void RefreshQueue::add(Entry& item, TimePoint now) {
  item.due = item.last_start ? std::max(now, *item.last_start + item.interval) : now;
}

/// Doubles the interval if the previous request started within `window`, and resets it otherwise.
void RefreshQueue::start(Entry& item, TimePoint now, Duration window, Duration max_interval) {
  const bool repeated = item.last_start && now - *item.last_start < window;
  item.interval = repeated ? std::min(2 * item.interval, max_interval) : kMinInterval;
  item.last_start = now;
  item.due.reset();
}

}  // namespace muster::marathon
