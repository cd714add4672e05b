#pragma once

#include <functional>

namespace muster {

/// Runs two functions and returns when both have finished. The caller chooses sequential execution
/// or two threads (base/io/run_both.hpp), because core code cannot start threads.
using RunBoth =
    std::function<void(const std::function<void()>& one, const std::function<void()>& other)>;

inline void run_sequentially(const std::function<void()>& one, const std::function<void()>& other) {
  one();
  other();
}

}  // namespace muster
