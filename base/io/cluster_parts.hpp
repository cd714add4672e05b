#pragma once

#include <condition_variable>
#include <deque>
#include <mutex>
#include <optional>
#include <utility>

#include "base/cluster_delta.hpp"

namespace muster {

/// A blocking queue that streams the saved cluster state, as deltas, from the thread that decodes
/// it to a consumer thread, so that both work in parallel.
class ClusterParts {
 public:
  void add(ClusterDelta part) {
    {
      const std::scoped_lock lock{mutex_};
      parts_.push_back(std::move(part));
    }
    changed_.notify_one();
  }
  /// Marks the end of the stream.
  void end() {
    {
      const std::scoped_lock lock{mutex_};
      ended_ = true;
    }
    changed_.notify_one();
  }
  /// Blocks until a part is available. Returns nothing at the end of the stream.
  std::optional<ClusterDelta> next() {
    std::unique_lock lock{mutex_};
    changed_.wait(lock, [this] { return ended_ || !parts_.empty(); });
    if (parts_.empty()) return std::nullopt;
    std::optional<ClusterDelta> part{std::move(parts_.front())};
    parts_.pop_front();
    return part;
  }

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
  std::deque<ClusterDelta> parts_;
  bool ended_ = false;
};

}  // namespace muster
