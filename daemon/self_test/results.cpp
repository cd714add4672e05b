#include "daemon/self_test/results.hpp"

#include <algorithm>
#include <vector>

#include "base/io/firewall/obstacle.hpp"
#include "base/text.hpp"

namespace muster::daemon::self_test {

std::string_view to_string(Path path) noexcept {
  constexpr std::array<std::string_view, kPaths.size()> kNames{"host_vip", "container_vip",
                                                               "backends", "dns", "ingress"};
  return kNames[static_cast<std::size_t>(path)];
}

std::string_view to_string(Outcome outcome) noexcept {
  constexpr std::array<std::string_view, 3> kNames{"passed", "failed", "not_tested"};
  return kNames[static_cast<std::size_t>(outcome)];
}

void Results::record(const Round& round, TimePoint now, const std::set<Path>& unchanged) {
  std::erase_if(entries_, [&](const auto& entry) {
    return !round.contains(entry.first) && !unchanged.contains(entry.first);
  });
  for (const auto& [path, check] : round) {
    Entry& entry = entries_[path];
    entry.failures = check.outcome == Outcome::failed ? entry.failures + 1 : 0;
    if (entry.failures > 0 && entry.failures < kFailuresBeforeProblem) continue;
    entry.check = check;
    entry.checked_at = now;
  }
}

unsigned Results::failures(Path path) const {
  const auto entry = entries_.find(path);
  return entry == entries_.end() ? 0 : entry->second.failures;
}

bool Results::has_unconfirmed_failure() const {
  return std::ranges::any_of(entries_, [](const auto& entry) {
    return entry.second.failures > 0 && entry.second.failures < kFailuresBeforeProblem;
  });
}

void Results::check_health(HealthReport& report, bool forward_accept) const {
  std::vector<std::string> failures;
  bool host_vip_fails = false;
  Gate gate = Gate::open;
  for (const auto& [path, entry] : entries_) {
    // Missing masquerading is not a block: a rollout that changes lb.outside can cause it.
    const bool lacks_masquerading = entry.check.detail.contains(firewall::kMasqueradingFix);
    const bool closes_gate = path != Path::container_vip || !forward_accept || lacks_masquerading;
    if (entry.check.outcome != Outcome::failed) {
      // Other paths can stay untested on a healthy node, for example without traffic.
      const bool is_missing = path == Path::host_vip && entry.check.outcome != Outcome::passed;
      if (!closes_gate || (entry.failures == 0 && !is_missing)) continue;
      report.pending.push_back("the self-test of " + std::string{to_string(path)} +
                               " has not passed" + reason_suffix(entry.check.detail));
      continue;
    }
    if (closes_gate) gate = Gate::closed;
    host_vip_fails = host_vip_fails || path == Path::host_vip;
    // The path to a backend starts at a VIP, so its failure would only repeat that cause.
    if (path != Path::backends || !host_vip_fails) failures.push_back(entry.check.detail);
  }
  if (!failures.empty()) report.fail("self_test", join(failures, ". "), gate);
}

}  // namespace muster::daemon::self_test
