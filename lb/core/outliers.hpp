#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <vector>

#include "base/endpoint.hpp"
#include "base/time.hpp"

namespace muster::lb {

/// Finds the backends that leave connections unanswered, by the connections themselves: nothing is
/// probed. Deterministic; times are passed in.
///
/// Failures are counted with a half-life. A backend is an outlier when it has at least two fresh
/// ones, and far more than the others of its Vip have: where packets are lost everywhere, nobody
/// stands out. It then rests, at first for kFirstRest, and twice as long each time it fails again
/// soon after. How many of a Vip's backends may rest at once is the caller's to limit, and what
/// becomes of one that has rested (ProbeSchedule).
class Outliers {
 public:
  static constexpr Duration kHalfLife{5000};
  /// Two failures within a half-life reach it, one alone never does.
  static constexpr double kThreshold = 1.5;
  /// So many times what the (lower) middle one of the others has.
  static constexpr double kFactor = 4;
  static constexpr Duration kFirstRest{10'000};
  static constexpr Duration kMaxRest{300'000};
  /// After a second overload within kOverloadMemory, a backend must remain an outlier for a delay
  /// before it is ejected. A full accept queue drains, whereas a fault persists. The busier the
  /// app, the longer that takes, so the delay doubles with each further overload. The first one
  /// causes no delay, because a short outage of the network looks the same.
  static constexpr Duration kFirstOverloadDelay{5'000};
  static constexpr Duration kMaxOverloadDelay{80'000};
  static constexpr Duration kOverloadMemory{300'000};
  /// Backends with a past; of more than these, failures are not counted.
  static constexpr std::size_t kMaxTracked = 20'000;

  /// A connection through `vip` to `backend` got no answer. `others`: the backends that it might
  /// have gone to. If an unanswered probe has confirmed the failure, both count, and no delay after
  /// an overload applies. True: it begins to rest.
  bool failed(const Vip& vip, const Endpoint& backend, std::span<const Endpoint> others,
              TimePoint now, bool is_confirmed = false);

  /// Records that the backend has accepted a probe.
  void record_accepted(const Vip& vip, const Endpoint& backend, TimePoint now);

  /// Returns true if most backends in service (`active`, sorted) now fail as often as an ejected
  /// one did, so that its ejection does not help. If they also accept probes, it records an
  /// overload.
  bool detect_overload(const Vip& vip, std::span<const Endpoint> active, TimePoint now);
  /// Returns true while overloads delay the VIP's ejections.
  bool was_overloaded(const Vip& vip) const {
    return overloads_.contains(vip) && overloads_.at(vip).delay > Duration{0};
  }

  /// `backends` (sorted) are those that `vip` has now: who comes in the place of another has no
  /// past.
  void retain(const Vip& vip, std::span<const Endpoint> backends);
  bool knows(const Vip& vip) const { return vips_.contains(vip); }

  /// `backend` did answer, if only that nobody listens there: what was counted means nothing.
  void forget(const Vip& vip, const Endpoint& backend);

  struct Rested {
    Vip vip;
    Endpoint backend;
    TimePoint since;
    friend auto operator<=>(const Rested&, const Rested&) = default;
  };
  /// Ends the rests that are over by `now`, and returns them.
  std::vector<Rested> advance(TimePoint now);

  /// When advance() has something to end; none: nobody rests.
  std::optional<TimePoint> next() const;

  /// Since when the backends of `vip` rest that do.
  std::map<Endpoint, TimePoint> resting(const Vip& vip) const;
  std::size_t resting() const noexcept { return resting_; }
  /// Adds the VIPs that have a backend with recorded failures.
  void add_vips(std::set<Vip>& vips) const {
    for (const auto& entry : vips_) vips.insert(entry.first);
  }

 private:
  struct Past {
    double failures = 0;  // as of `counted`
    TimePoint counted{};
    TimePoint accepted{};                 // when it last accepted a probe
    TimePoint outlier_since{};            // it has been an outlier, and kept failing, since then
    Duration rest{0};                     // the last one's length
    std::optional<TimePoint> since = {};  // set: it rests
    TimePoint until{};                    // the end of the last rest
  };
  using Backends = std::map<Endpoint, Past>;
  struct Overload {
    TimePoint detected{};
    Duration delay{0};
  };

  void record_overload(const Vip& vip, TimePoint now);
  static double failures(const Past& past, TimePoint now);
  double usual(const Backends& pasts, const Endpoint& but, std::span<const Endpoint> others,
               TimePoint now) const;

  std::map<Vip, Backends> vips_;  // never an empty inner map
  std::map<Vip, Overload> overloads_;
  std::size_t tracked_ = 0;
  std::size_t resting_ = 0;
};

}  // namespace muster::lb
