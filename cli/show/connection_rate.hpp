#pragma once

#include <deque>
#include <optional>
#include <string>

namespace muster::cli {

/// Derives connections per second from successive values of a counter.
class ConnectionRate {
 public:
  /// Seconds between the daemon's reads of IPVS counters.
  static constexpr double kStepSeconds = 10;

  /// `now` is in seconds. `stepped` means that the daemon refreshes the counter only every
  /// kStepSeconds, rather than for each request. Returns nothing while the rate is unknown.
  std::optional<double> update(double now, double total, bool stepped);

 private:
  struct Sample {
    double time = 0;
    double total = 0;
  };

  std::optional<double> update_live(const Sample& sample);
  std::optional<double> update_stepped(const Sample& sample);
  void trim(double now, double window_seconds);

  std::deque<Sample> samples_;  // of a stepped counter, only the changes
  bool has_changed_ = false;
};

/// Formats a rate with two decimals below 1, one decimal below 10, and otherwise none.
std::string format_rate(double per_second);

}  // namespace muster::cli
