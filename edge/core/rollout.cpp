#include "edge/core/rollout.hpp"

#include <algorithm>
#include <set>
#include <utility>

#include "base/iso_time.hpp"
#include "base/text.hpp"

namespace muster::edge {
namespace {

/// The versions that have been merged so far.
struct MergedVersions {
  std::size_t leader = 0;
  std::set<TaskId> tasks;
  std::size_t healthy = 0;
};

/// Returns a key that sorts ISO 8601 timestamps by time. Without an offset, they count as UTC.
/// Other text sorts before them, alphabetically.
std::pair<std::int64_t, std::string> time_key(std::string_view text) {
  const auto time = parse_iso_time(text);
  if (!time) return {0, std::string{text}};
  std::string decimals{time->fraction};
  decimals.erase(decimals.find_last_not_of(".0") + 1);
  return {time->unix_seconds, std::move(decimals)};
}

bool was_scaled_later(const Deployment& old, const Deployment& next) {
  return next.permanent && !next.scaled_at.empty() &&
         time_key(old.scaled_at) > time_key(next.scaled_at);
}

}  // namespace

RolloutPlan plan_rollout(std::span<const AppVersion> versions) {
  std::vector<std::size_t> order(versions.size());
  for (std::size_t i = 0; i < order.size(); ++i) order[i] = i;
  std::ranges::sort(order, {}, [&versions](std::size_t i) {
    return std::pair{time_key(versions[i].deployment.started_at), versions[i].app};
  });

  const auto start_with = [&versions](std::size_t i) {
    const AppVersion& one = versions[i];
    return MergedVersions{
        i, {one.tasks.begin(), one.tasks.end()}, one.is_retired ? 0 : one.healthy};
  };
  const auto deployment_of = [&versions](const MergedVersions& side) -> const Deployment& {
    return versions[side.leader].deployment;
  };
  RolloutPlan out;
  MergedVersions old = start_with(order.front());
  for (const std::size_t i : std::span{order}.subspan(1)) {
    MergedVersions next = start_with(i);
    if (was_scaled_later(deployment_of(old), deployment_of(next))) std::swap(old, next);
    const bool peers =
        !deployment_of(next).permanent &&
        time_key(deployment_of(old).started_at) == time_key(deployment_of(next).started_at);
    const std::size_t all = old.tasks.size() + next.healthy;
    const std::size_t target = deployment_of(next).target;
    std::size_t surplus =
        std::min({old.tasks.size(), next.healthy, all > target ? all - target : 0});
    for (const TaskId& task : old.tasks) {
      if (peers || surplus-- == 0) break;
      out.draining.push_back(task);
    }
    old.tasks.merge(next.tasks);
    old.healthy += next.healthy;
  }
  out.leader = old.leader;
  for (const AppVersion& version : versions) {
    if (!version.is_retired || old.healthy == 0) continue;
    out.draining.insert(out.draining.end(), version.tasks.begin(), version.tasks.end());
  }
  std::ranges::sort(out.draining);
  out.draining.erase(std::unique(out.draining.begin(), out.draining.end()), out.draining.end());
  return out;
}

}  // namespace muster::edge
