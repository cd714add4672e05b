#pragma once

#include <functional>
#include <future>

namespace muster {

/// A RunBoth that runs `other` on a new thread.
inline void on_two_threads(const std::function<void()>& one, const std::function<void()>& other) {
  auto done = std::async(std::launch::async, other);
  one();
  done.get();
}

}  // namespace muster
