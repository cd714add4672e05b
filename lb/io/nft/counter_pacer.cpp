#include "lb/io/nft/counter_pacer.hpp"

#include <chrono>
#include <mutex>
#include <thread>
#include <variant>

#include "base/io/kernel_features.hpp"

namespace muster::lb::nft {
namespace {

/// The worker needs well under a millisecond once this thread has released the CPU.
constexpr std::chrono::milliseconds kRefillPause{2};

bool creates_counter(const Command& command) {
  return std::holds_alternative<PutSlot>(command) || std::holds_alternative<ReplaceSlot>(command);
}

/// The drivers of all network namespaces share the kernel's reserve.
void wait_for_reserve(std::size_t counters) {
  static std::mutex mutex;
  static std::size_t used_since_pause = 0;
  const std::scoped_lock lock{mutex};
  used_since_pause += counters;
  if (used_since_pause <= kMaxNewCounters) return;
  std::this_thread::sleep_for(kRefillPause);
  used_since_pause = counters;
}

}  // namespace

bool needs_counter_pacing() {
  static const bool has_bug = is_linux_older_than(5, 17);
  return has_bug;
}

std::span<const Command> take_paced_commands(std::span<const Command> commands) {
  std::size_t length = 0;
  std::size_t counters = 0;
  for (; length < commands.size(); ++length) {
    if (!creates_counter(commands[length])) continue;
    if (counters == kMaxNewCounters) break;
    ++counters;
  }
  wait_for_reserve(counters);
  return commands.first(length);
}

}  // namespace muster::lb::nft
