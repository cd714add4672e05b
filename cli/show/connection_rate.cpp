#include "cli/show/connection_rate.hpp"

#include <spdlog/fmt/fmt.h>

namespace muster::cli {
namespace {

/// Long enough to smooth the counters of a large cluster, which can be a few seconds old.
constexpr double kLiveWindowSeconds = 10;
/// Covers at least two steps.
constexpr double kSteppedWindowSeconds = 25;
/// A stepped counter that has not changed for this long has no traffic.
constexpr double kStepOverdueSeconds = ConnectionRate::kStepSeconds + 2;

}  // namespace

std::optional<double> ConnectionRate::update(double now, double total, bool stepped) {
  if (samples_.empty() || total < samples_.back().total) {  // new, or the daemon has restarted
    samples_.assign(1, {now, total});
    has_changed_ = false;
    return std::nullopt;
  }
  return stepped ? update_stepped({now, total}) : update_live({now, total});
}

void ConnectionRate::trim(double now, double window_seconds) {
  while (samples_.size() > 1 && now - samples_[1].time >= window_seconds) samples_.pop_front();
}

std::optional<double> ConnectionRate::update_live(const Sample& sample) {
  samples_.push_back(sample);
  trim(sample.time, kLiveWindowSeconds);
  const Sample& first = samples_.front();
  if (sample.time <= first.time) return std::nullopt;
  return (sample.total - first.total) / (sample.time - first.time);
}

/// Measures between changes, because only then is the age of the value known.
std::optional<double> ConnectionRate::update_stepped(const Sample& sample) {
  if (sample.total != samples_.back().total) {
    if (!has_changed_) samples_.clear();
    has_changed_ = true;
    samples_.push_back(sample);
  }
  trim(sample.time, kSteppedWindowSeconds);
  const bool overdue = sample.time - samples_.back().time > kStepOverdueSeconds;
  const double seconds = (overdue ? sample.time : samples_.back().time) - samples_.front().time;
  if (seconds <= 0) return std::nullopt;
  return (sample.total - samples_.front().total) / seconds;
}

std::string format_rate(double per_second) {
  const int decimals = per_second == 0 || per_second >= 10 ? 0 : per_second < 1 ? 2 : 1;
  return fmt::format("{:.{}f}", per_second, decimals);
}

}  // namespace muster::cli
