#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/time.hpp"

namespace muster::mesos {

/// The result of one `GET /redirect`. Every master responds with the URL of the leader.
struct Probe {
  enum class Outcome : std::uint8_t {
    unreachable,  // no connection
    timeout,      // a connection, but no response: the master is busy or frozen
    no_leader,    // a server error, such as "503 No leader elected"
    responded,
  };
  Outcome outcome = Outcome::unreachable;
  std::string leader = {};  // empty if the response is not a redirect
  bool confirmed = false;   // `leader` responded in the same round, and reported itself
};

/// Concurrent probes of the observed master and, if it is suspect, of the other masters.
struct ProbeRound {
  TimePoint started;
  Probe observed;
  std::vector<Probe> others = {};
};

/// Decides when to probe the masters, and when to abandon the session with one of them.
///
/// Silence alone cannot distinguish a frozen master from a busy one, and each new session makes a
/// busy master serialize its whole state. A session therefore ends early only on evidence that
/// another session would do better. Masters are compared by the URLs that they report, because the
/// configured URL can be an address, an alias or a proxy.
class LeaderMonitor {
 public:
  struct Decision {
    enum class Action : std::uint8_t {
      keep,
      reconnect,  // to the same URL
      fail_over,  // to `leader`
    };
    Action action = Action::keep;
    std::string reason = {};
    std::string leader = {};
  };

  /// Starts monitoring a session with the master at the URL `master`. The master is probed after
  /// each `interval` without data; the other times are proportional to that interval.
  LeaderMonitor(std::string master, Duration interval, TimePoint now);

  void record_data(TimePoint now);
  /// The session is a stream, and has delivered its snapshot.
  void expect_heartbeats(Duration interval) { heartbeat_ = interval; }
  /// A master that took long for one poll may be unresponsive for as long during the next.
  void record_poll_duration(Duration duration) { poll_duration_ = duration; }

  TimePoint next_round() const;
  Duration round_timeout() const;
  /// Returns true if the next round must include the other masters.
  bool is_suspect() const noexcept { return suspect_; }
  /// Returns false for a URL that is known to be the observed master's.
  bool is_other_master(const std::string& url) const;

  Decision evaluate(const ProbeRound& round, TimePoint now);
  /// Returns why the state is probably stale, or an empty string.
  std::string stall_reason(TimePoint now) const;

 private:
  std::optional<TimePoint> stream_deadline() const;
  std::string find_successor(const std::vector<Probe>& others) const;
  bool is_undisputed(const std::vector<Probe>& others) const;

  std::string master_;
  Duration interval_;
  std::optional<Duration> heartbeat_;
  Duration poll_duration_{0};
  TimePoint last_data_;
  TimePoint last_response_;  // to a request or a probe
  std::optional<TimePoint> last_round_;
  TimePoint first_round_;
  std::string reported_leader_;  // by the observed master
  Probe::Outcome last_outcome_ = Probe::Outcome::responded;
  bool suspect_ = false;
  bool probes_work_ = false;    // false if, for example, a firewall admits no new connections
  int unreachable_rounds_ = 0;  // consecutive, without data in between
};

}  // namespace muster::mesos
