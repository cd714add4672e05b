#pragma once

#include <functional>
#include <utility>
#include <vector>

#include "base/cluster_delta.hpp"
#include "base/time.hpp"

namespace muster::daemon {

/// What names are made of, on its way to DNS. A new VIP waits until the kernel serves its address,
/// and all that comes after waits with it. Control thread only.
class NameQueue {
 public:
  /// For a kernel that is being read, or is told very much. From one that refuses no more is to be
  /// had by waiting.
  static constexpr Duration kLongest{1000};

  /// `served`: whether the kernel has all that it was told so far.
  NameQueue(std::function<bool()> served, std::function<void(const ClusterDelta&)> show)
      : served_{std::move(served)}, show_{std::move(show)} {}

  /// After the kernel was told of it.
  void add(ClusterDelta delta, TimePoint now) {
    if (!waits()) due_ = now + kLongest;
    has_vips_ = has_vips_ || !delta.vips.empty();
    queue_.push_back(std::move(delta));
    look(now);
  }
  /// Publishes what may be by now.
  void look(TimePoint now) {
    if (!has_vips_ || now >= due_ || served_()) flush();
  }
  /// Publishes everything: before names are withdrawn, which would else come again.
  void flush() {
    has_vips_ = false;
    for (const ClusterDelta& delta : std::exchange(queue_, {})) show_(delta);
  }
  /// Whether look() will have something to do.
  bool waits() const noexcept { return !queue_.empty(); }

 private:
  std::function<bool()> served_;
  std::function<void(const ClusterDelta&)> show_;
  std::vector<ClusterDelta> queue_;
  bool has_vips_ = false;
  TimePoint due_{};
};

}  // namespace muster::daemon
