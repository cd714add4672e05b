#include "daemon/health/health.hpp"

#include <algorithm>

#include "base/assert.hpp"

namespace muster::daemon {
namespace {

const Kind* find_kind(std::string_view name) {
  const auto* const kind = std::ranges::find(kKinds, name, &Kind::name);
  MUSTER_ASSERT(kind != kKinds.end());
  return kind;
}

std::vector<HealthTracker::Problem> without_kinds_of(
    std::vector<HealthTracker::Problem> problems,
    const std::vector<HealthTracker::Problem>& others) {
  std::erase_if(problems, [&others](const Finding& problem) {
    return std::ranges::find(others, problem.kind, &Finding::kind) != others.end();
  });
  return problems;
}

}  // namespace

std::string_view to_string(Level level) noexcept {
  return level == Level::bad ? "bad" : "warn";
}

void HealthReport::add(std::string_view kind, Level level, std::string text, Gate gate) {
  const auto existing = std::ranges::find(findings, kind, &Finding::kind);
  if (existing == findings.end()) {
    findings.push_back({.kind = kind, .level = level, .text = std::move(text), .gate = gate});
    return;
  }
  existing->text += ". " + text;
  existing->level = std::max(existing->level, level);
  existing->gate = std::max(existing->gate, gate);
}

std::vector<std::string> HealthReport::gate_reasons() const {
  std::vector<std::string> reasons;
  for (const Finding& finding : findings) {
    if (finding.gate == Gate::closed) reasons.push_back(finding.text);
  }
  reasons.insert(reasons.end(), pending.begin(), pending.end());
  return reasons;
}

HealthTracker::Changes HealthTracker::update(std::vector<Finding> findings, TimePoint now) {
  std::map<std::string_view, TimePoint> first_seen;
  std::vector<Problem> problems;
  for (Finding& finding : findings) {
    const auto previous = first_seen_.find(finding.kind);
    const TimePoint since = previous == first_seen_.end() ? now : previous->second;
    first_seen.emplace(finding.kind, since);
    if (now - since < find_kind(finding.kind)->delay) continue;
    const TimePoint start = std::min(since, finding.start);
    problems.push_back({std::move(finding), start});
  }
  std::ranges::sort(problems, {}, [](const Problem& problem) {
    return std::pair{problem.level != Level::bad, find_kind(problem.kind)};
  });
  Changes changes{without_kinds_of(problems, problems_), without_kinds_of(problems_, problems)};
  first_seen_ = std::move(first_seen);
  problems_ = std::move(problems);
  return changes;
}

}  // namespace muster::daemon
