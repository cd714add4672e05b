#pragma once

#include <cstdint>
#include <limits>
#include <vector>

#include "base/time.hpp"
#include "lb/core/connection_sample.hpp"
#include "lb/core/service.hpp"
#include "lb/core/weights.hpp"

namespace muster::lb {

/// Approximates least connections for one VIP, in a kernel that chooses backends at random. It
/// turns periodic samples of the open connections into weights. Deterministic. The rule is
/// explained in docs/adr/014-least-connections.md.
class LeastConnections {
 public:
  explicit LeastConnections(const Service& service);

  /// Starts from the weights that an earlier run left in the kernel.
  void resume(const Weights& weights);
  /// Sets the value of ConnectionSample::attempts from which the next sample counts.
  void set_attempts(std::uint64_t attempts) noexcept { attempts_ = attempts; }

  /// Notes a refused or unanswered attempt. A failing backend has no open connections, and would
  /// otherwise attract the traffic.
  void record_failure(const Endpoint& backend);

  /// Takes a sample that is `elapsed` newer than the last one. Returns true if the weights changed.
  bool update(const ConnectionSample& sample, Duration elapsed);

  /// Adopts the service's backends, and sets their weights and the size of its slot table. A weight
  /// of 0 stays, and no other becomes 0.
  void weigh(Service& service);

  /// Returns false while weigh() leaves the service unchanged.
  bool has_weights() const noexcept { return has_weights_; }
  /// Returns the connections that the last update() has counted.
  OpenCounts open_connections() const;

 private:
  /// A backend that receives new connections. A share of 1 is an equal share within its side.
  struct Member {
    Endpoint endpoint;
    bool is_canary = false;
    double warmth = 1;     // its weight from slow start, relative to the largest one of its side
    double base = 1;       // the long-term share, which reflects the backend's speed
    double share = 1;      // the share for the next period
    double published = 1;  // the share that weigh() uses
    double carried = 0;    // the part of earlier reductions that the minimum share has prevented
    double seconds_in_service = std::numeric_limits<double>::infinity();
    double pool_factor = 1;      // from its pooled connections; multiplies its share
    double suspect_seconds = 0;  // the time for which its last failures still cap its share
    std::uint64_t open = 0;
    std::uint64_t pooled = 0;  // the long-lived ones of `open`
    std::uint64_t newly_pooled = 0;
    std::uint64_t failures = 0;
    bool has_earlier_connections = false;  // from before its return; they may have ended unseen
  };
  using Members = std::vector<Member*>;

  Member* find(const Endpoint& backend);
  /// Returns the non-empty sides of the canary split.
  std::vector<Members> sides();
  void set_backends(const Service& service);
  void count_open(const ConnectionSample& sample, double started, double seconds);
  bool adjust(const Members& side, bool has_new_connections);
  static void level_pools(const Members& side);
  static void cap_shares(const Members& side);
  static void scale_to_mean_of_one(const Members& side, double Member::*value);

  std::vector<Member> members_;  // sorted by endpoint
  double canary_fraction_ = 0;
  std::uint64_t attempts_ = 0;
  double total_open_ = 0;
  double started_per_period_ = 0;  // smoothed
  double closed_per_second_ = 0;   // smoothed
  bool has_weights_ = false;
};

}  // namespace muster::lb
