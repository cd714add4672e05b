#include "edge/core/rollout.hpp"

#include <algorithm>
#include <set>
#include <tuple>
#include <utility>

namespace muster::edge {
namespace {

/// The versions that have been merged so far.
struct MergedVersions {
  std::size_t leader = 0;
  std::set<TaskId> tasks;
  std::size_t healthy = 0;
};

bool was_scaled_later(const Deployment& old, const Deployment& next) {
  return next.permanent && !next.scaled_at.empty() && old.scaled_at > next.scaled_at;
}

}  // namespace

RolloutPlan plan_rollout(std::span<const AppVersion> versions) {
  std::vector<std::size_t> order(versions.size());
  for (std::size_t i = 0; i < order.size(); ++i) order[i] = i;
  std::ranges::sort(order, {}, [&versions](std::size_t i) {
    return std::tie(versions[i].deployment.started_at, versions[i].app);
  });

  const auto start_with = [&versions](std::size_t i) {
    const AppVersion& one = versions[i];
    return MergedVersions{i, {one.tasks.begin(), one.tasks.end()}, one.healthy};
  };
  const auto deployment_of = [&versions](const MergedVersions& side) -> const Deployment& {
    return versions[side.leader].deployment;
  };
  RolloutPlan out;
  MergedVersions old = start_with(order.front());
  for (const std::size_t i : std::span{order}.subspan(1)) {
    MergedVersions next = start_with(i);
    if (was_scaled_later(deployment_of(old), deployment_of(next))) std::swap(old, next);
    const bool peers = !deployment_of(next).permanent &&
                       deployment_of(old).started_at == deployment_of(next).started_at;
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
  std::ranges::sort(out.draining);
  out.draining.erase(std::unique(out.draining.begin(), out.draining.end()), out.draining.end());
  return out;
}

}  // namespace muster::edge
