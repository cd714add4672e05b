#include "daemon/lifecycle/log_sink.hpp"

#include <algorithm>
#include <cerrno>
#include <climits>
#include <poll.h>
#include <string>
#include <string_view>
#include <unistd.h>

namespace muster::daemon {

void DroppingSink::sink_it_(const spdlog::details::log_msg& message) {
  if (const TimePoint now = Clock::now(); now >= period_end_) {
    period_end_ = now + kBudgetPeriod;
    remaining_wait_ = kWaitBudget;
  }
  if (message.level == spdlog::level::critical) remaining_wait_ = kCriticalWait;
  if (unreported_ > 0) {
    const std::string report = "log: dropped " + std::to_string(unreported_) +
                               " lines because stderr was not being read; check the log collector";
    if (write_line({"", spdlog::level::warn, report})) unreported_ = 0;
  }
  if (unreported_ == 0 && write_line(message)) return;
  ++unreported_;
  dropped_total_.fetch_add(1, std::memory_order_relaxed);
}

bool DroppingSink::write_line(const spdlog::details::log_msg& message) {
  spdlog::memory_buf_t line;
  if (is_mid_line_) line.push_back('\n');
  formatter_->format(message, line);
  for (std::string_view rest{line.data(), line.size()}; !rest.empty();) {
    if (!wait_until_writable()) return false;
    // A writable pipe takes PIPE_BUF bytes without blocking.
    const ssize_t written =
        ::write(descriptor_, rest.data(), std::min<std::size_t>(rest.size(), PIPE_BUF));
    if (written < 0 && errno == EINTR) continue;
    if (written <= 0) return false;
    rest.remove_prefix(static_cast<std::size_t>(written));
    is_mid_line_ = !rest.empty();
  }
  return true;
}

/// O_NONBLOCK is no alternative, because it would affect every process that shares the descriptor.
bool DroppingSink::wait_until_writable() {
  pollfd output{descriptor_, POLLOUT, 0};
  if (::poll(&output, 1, 0) > 0) return true;
  while (remaining_wait_ > Duration{0}) {
    const TimePoint start = Clock::now();
    const auto timeout = static_cast<int>(std::chrono::ceil<Duration>(remaining_wait_).count());
    const int ready = ::poll(&output, 1, timeout);
    remaining_wait_ -= Clock::now() - start;
    if (ready > 0) return true;
  }
  return false;
}

}  // namespace muster::daemon
