#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "base/time.hpp"
#include "daemon/health/health.hpp"

namespace muster::daemon::self_test {

enum class Path : std::uint8_t { host_vip, container_vip, backends, dns, ingress };
inline constexpr std::array kPaths{Path::host_vip, Path::container_vip, Path::backends, Path::dns,
                                   Path::ingress};
/// Returns the name in JSON and in metric labels.
std::string_view to_string(Path path) noexcept;

enum class Outcome : std::uint8_t { passed, failed, not_tested };
std::string_view to_string(Outcome outcome) noexcept;

struct Check {
  Outcome outcome = Outcome::passed;
  std::string detail = {};  // the failure with its cause and fix, or why the check could not run

  static Check failure(std::string detail) { return {Outcome::failed, std::move(detail)}; }
  static Check skipped(std::string detail) { return {Outcome::not_tested, std::move(detail)}; }
};

/// One round's checks. A path that this node does not have is missing.
using Round = std::map<Path, Check>;

/// Turns rounds into results. A path fails only after several failed rounds in a row, because one
/// round can coincide with a firewall reload or a repair.
class Results {
 public:
  static constexpr unsigned kFailuresBeforeProblem = 3;

  struct Entry {
    Check check = Check::skipped("the first test is in progress");
    TimePoint checked_at{};  // the time of `check`
    unsigned failures = 0;   // consecutive
  };

  /// Forgets the paths that are not in `round`, except for those in `unchanged`.
  void record(const Round& round, TimePoint now, const std::set<Path>& unchanged = {});
  const std::map<Path, Entry>& entries() const noexcept { return entries_; }
  /// Returns the number of consecutive failed rounds.
  unsigned failures(Path path) const;
  /// Returns true if a failure still needs confirmation, so that the next round should start soon.
  bool has_unconfirmed_failure() const;
  /// With `lb.forward_accept`, no setting of muster can unblock containers, and the block may be
  /// deliberate. Such a block leaves the gate open. Missing masquerading still closes it.
  void check_health(HealthReport& report, bool forward_accept = false) const;

 private:
  std::map<Path, Entry> entries_;
};

}  // namespace muster::daemon::self_test
