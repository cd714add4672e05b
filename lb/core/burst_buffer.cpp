#include "lb/core/burst_buffer.hpp"

#include <algorithm>
#include <utility>

#include "base/delta_queue.hpp"
#include "lb/core/vip_table.hpp"

namespace muster::lb {
namespace {

/// Calls `visit` with the task's VIP labels before and after the change, without their policies.
template <class Visit>
void visit_labels(const Change<Task>& change, Visit visit) {
  for (const Task* task : {change.before.get(), change.after.get()}) {
    if (task == nullptr) continue;
    for (const TaskPort& port : task->ports) {
      for (VipLabel label : port.vips) {
        label.policy = {};
        visit(label);
      }
    }
  }
}

}  // namespace

bool BurstBuffer::has_large_vip(const Change<Task>& change) const {
  bool found = false;
  visit_labels(change, [&](const VipLabel& label) {
    found = found || table_.count_backends(label) > kLargeVipBackends;
  });
  return found;
}

bool BurstBuffer::has_buffered_vip(const Change<Task>& change) const {
  bool found = false;
  visit_labels(change, [&](const VipLabel& label) { found = found || labels_.contains(label); });
  return found;
}

/// Other kinds of change can depend on the earlier tasks. For example, DNS publishes the name of a
/// new VIP after the update that has its address.
bool BurstBuffer::can_buffer(const ClusterDelta& delta) const {
  return changes_only_tasks(delta) && delta.complete == buffered_.complete &&
         buffered_.tasks.size() + delta.tasks.size() <= max_changes_;
}

bool BurstBuffer::must_flush_before(const ClusterDelta& delta, TimePoint now) const {
  return deadline_ && (now >= *deadline_ || !can_buffer(delta));
}

std::optional<ClusterDelta> BurstBuffer::add(const ClusterDelta& delta, TimePoint now) {
  // The changes of one VIP keep their order, even if it is small.
  const auto can_wait = [this](const Change<Task>& change) {
    return has_buffered_vip(change) || has_large_vip(change);
  };
  const bool is_eligible = can_buffer(delta) && std::ranges::any_of(delta.tasks, can_wait);
  buffered_.complete = delta.complete;
  if (!is_eligible) return std::nullopt;
  if (!deadline_) {
    if (now > burst_ends_) burst_updates_ = 0;
    if (burst_updates_ < kImmediateUpdates) {
      updating_deltas_ = 1;
      return std::nullopt;
    }
    buffered_since_ = now;
    deadline_ = now + delay_;
  }
  ++buffered_deltas_;
  ClusterDelta others;
  others.complete = delta.complete;
  for (const Change<Task>& change : delta.tasks) {
    if (!can_wait(change)) {
      others.tasks.push_back(change);
      continue;
    }
    buffered_.tasks.push_back(change);
    visit_labels(change, [this](const VipLabel& label) { labels_.insert(label); });
  }
  return others;
}

ClusterDelta BurstBuffer::take() {
  ClusterDelta delta;
  delta.complete = buffered_.complete;
  delta.tasks = std::exchange(buffered_.tasks, {});
  labels_.clear();
  deadline_.reset();
  updating_deltas_ = std::exchange(buffered_deltas_, 0);
  return delta;
}

void BurstBuffer::record_update(TimePoint start, TimePoint end) {
  const std::size_t deltas = std::exchange(updating_deltas_, 0);
  if (deltas == 0) return;
  burst_updates_ = std::min(burst_updates_ + 1, kImmediateUpdates);
  delay_ = std::min<Clock::duration>((end - start) * kDelayFactor, kMaxDelay);
  // An update causes other work, such as in container namespaces. That pause must not end a burst
  // in which buffering pays off.
  burst_ends_ = end + (deltas > 1 ? delay_ : std::min(end - start, delay_));
}

}  // namespace muster::lb
