#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <tuple>
#include <utility>
#include <vector>

#include "base/endpoint.hpp"
#include "base/time.hpp"

namespace muster {

/// The result of a TCP probe from this node to a backend.
enum class ProbeResult : std::uint8_t {
  accepted,     // also used if a local error prevented the probe
  refused,      // the host responded with a reset
  unreachable,  // the network reported that the host is unreachable
  timed_out,    // the host is down, or a firewall drops the probes
};

/// Schedules probes of backends after client connections to them fail, and keeps ejected backends
/// out of service until a probe succeeds. Deterministic; times are passed in.
///
/// The delay between probes is an eighth of the time since the ejection, within fixed limits.
class ProbeSchedule {
 public:
  static constexpr Duration kMinDelay{200};
  static constexpr Duration kMaxDelay{30'000};
  static constexpr int kDelayDivisor = 8;
  /// A backend whose probes time out for this long is restored, because a firewall may be dropping
  /// only the probes.
  static constexpr Duration kMaxSilence{600'000};
  /// Failures of further backends are ignored while this many are tracked.
  static constexpr std::size_t kMaxTracked = 2000;
  static constexpr std::size_t kMaxInFlight = 128;

  /// Schedules an immediate probe. Returns false if the backend is already tracked or the table is
  /// full.
  bool request(const Vip& vip, const Endpoint& backend);
  /// Like request(), but also skips the delay of a backend that is already tracked.
  void expedite(const Vip& vip, const Endpoint& backend);
  /// Keeps a backend that was ejected at `since` for timeouts out of service until a probe
  /// succeeds. Returns false if the table is full.
  bool keep_ejected(const Vip& vip, const Endpoint& backend, TimePoint since);

  /// Returns the probes to start now, up to kMaxInFlight in total. Pass each result to record().
  std::vector<std::pair<Vip, Endpoint>> take_due(TimePoint now);
  /// Returns when the next delayed probe is due, if there is one.
  std::optional<TimePoint> next() const;

  enum class Outcome : std::uint8_t { unchanged, ejected, restored };
  Outcome record(const Vip& vip, const Endpoint& backend, ProbeResult result, TimePoint now);

  /// Forgets all backends of `vip` except `backends`, which must be sorted.
  void retain(const Vip& vip, std::span<const Endpoint> backends);
  bool knows(const Vip& vip) const { return vips_.contains(vip); }

  struct Ejection {
    TimePoint since;
    bool refuses = false;  // false if its connections time out instead
  };
  std::map<Endpoint, Ejection> ejections(const Vip& vip) const;
  /// Adds the VIPs that have a probed or ejected backend.
  void add_vips(std::set<Vip>& vips) const {
    for (const auto& entry : vips_) vips.insert(entry.first);
  }
  std::size_t ejected_count() const noexcept { return ejected_count_; }

 private:
  struct Entry {
    std::optional<Ejection> ejection;
    std::optional<TimePoint> due;  // unset while a probe is in flight
  };
  using Backends = std::map<Endpoint, Entry>;

  Entry* find(const Vip& vip, const Endpoint& backend);
  void set_due(const Vip& vip, Backends::value_type& backend, std::optional<TimePoint> due);
  void forget(const Vip& vip, Backends::value_type& backend);

  std::map<Vip, Backends> vips_;  // never an empty inner map
  std::set<std::tuple<TimePoint, Vip, Endpoint>> due_;
  std::size_t size_ = 0;
  std::size_t in_flight_ = 0;
  std::size_t ejected_count_ = 0;
};

}  // namespace muster
