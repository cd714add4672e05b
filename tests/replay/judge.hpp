#pragma once

#include <map>
#include <set>
#include <string>
#include <utility>

#include "tests/replay/history.hpp"

namespace muster::testing::replay {

/// Compares a VIP's backends with the recorded truth about its tasks. A task is good if it accepts
/// connections, and its health and readiness endpoints respond with 200. The rules are:
///
/// - A good task is a backend after kCheckDelay. If Mesos reports it as unreachable or being
///   killed, it is required only while no other backend is good. The delay starts when Marathon
///   stops reporting the task as unready, because readiness checks can be slow.
/// - A good backend gets no new delay: it stays a backend, also across a leader change.
/// - A task that fails its health check is no backend after kCheckDelay.
/// - Any other bad task is a backend only while no backend is good. A task that has stopped
///   listening may remain for kExitDelay. A task that has never listened gets no such allowance.
class Judge {
 public:
  /// The histories' check interval of 3 s, and 2 s for the busy machine that recorded them.
  static constexpr Duration kCheckDelay{5'000};
  /// In the histories, Mesos reports the end of a task within 1.2 s.
  static constexpr Duration kExitDelay{1'500};
  /// The recorder polled the tasks, so Marathon's check can find a listening task this much
  /// earlier.
  static constexpr Duration kTruthDelay{500};

  /// Takes the truth, the Mesos task states and the readiness results from a line.
  void apply(const Line& line);
  /// `backends` are the addresses that receive new connections at `now`, such as "10.0.0.1:31000".
  void check(const std::set<std::string>& backends, Duration now);

  /// Returns the broken rules, each with the start of the task's UUID, such as
  /// "44bf3d15: an unready task is a backend".
  std::set<std::string> violations() const;
  /// Returns one line per broken rule and task, with the first and last time.
  std::string report() const;
  /// Returns the number of checks that found a good backend.
  std::size_t checks_with_good_backend() const noexcept { return checks_with_good_backend_; }

 private:
  enum class Condition : std::uint8_t { good, not_listening, unhealthy, unready };
  struct Truth {
    std::string task;
    Condition condition = Condition::not_listening;
    Duration since{};
    bool has_served = false;    // as a good backend, in the current condition
    bool has_listened = false;  // before the current condition
  };
  struct Period {
    Duration first{};
    Duration last{};
  };

  void apply_truth(const Line& line);
  void apply_readiness_results(const Line& line);
  void check_backend(const Truth& truth, bool has_good_backend, Duration now);
  void check_excluded(const Truth& truth, bool has_good_backend, Duration now);
  void record(const std::string& rule, const std::string& task, Duration now);

  std::map<std::string, Truth> truths_;              // of the latest task at each address
  std::map<std::string, std::string> mesos_states_;  // by task; absent until the first change
  std::map<std::pair<std::string, std::string>, Period> violations_;  // by rule and task
  std::set<std::string> reported_unready_;  // by Marathon's latest response
  std::size_t checks_with_good_backend_ = 0;
};

}  // namespace muster::testing::replay
