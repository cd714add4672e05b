#include "edge/core/share.hpp"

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
  std::size_t fit = 0;
};

bool was_scaled_later(const Deployment& old, const Deployment& next) {
  return next.stays && !next.scaled_at.empty() && old.scaled_at > next.scaled_at;
}

}  // namespace

Sharing share(std::span<const Version> versions) {
  std::vector<std::size_t> order(versions.size());
  for (std::size_t i = 0; i < order.size(); ++i) order[i] = i;
  std::ranges::sort(order, {}, [&versions](std::size_t i) {
    return std::tie(versions[i].deployment.started_at, versions[i].app);
  });

  const auto start_with = [&versions](std::size_t i) {
    const Version& one = versions[i];
    return MergedVersions{i, {one.tasks.begin(), one.tasks.end()}, one.fit};
  };
  const auto deployment_of = [&versions](const MergedVersions& side) -> const Deployment& {
    return versions[side.leader].deployment;
  };
  Sharing out;
  MergedVersions old = start_with(order.front());
  for (const std::size_t i : std::span{order}.subspan(1)) {
    MergedVersions next = start_with(i);
    if (was_scaled_later(deployment_of(old), deployment_of(next))) std::swap(old, next);
    const bool peers = !deployment_of(next).stays &&
                       deployment_of(old).started_at == deployment_of(next).started_at;
    const std::size_t all = old.tasks.size() + next.fit;
    const std::size_t target = deployment_of(next).target;
    std::size_t surplus = std::min({old.tasks.size(), next.fit, all > target ? all - target : 0});
    for (const TaskId& task : old.tasks) {
      if (peers || surplus-- == 0) break;
      out.resting.push_back(task);
    }
    old.tasks.merge(next.tasks);
    old.fit += next.fit;
  }
  out.leader = old.leader;
  std::ranges::sort(out.resting);
  out.resting.erase(std::unique(out.resting.begin(), out.resting.end()), out.resting.end());
  return out;
}

}  // namespace muster::edge
