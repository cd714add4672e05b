#include "lb/core/select.hpp"

#include <algorithm>
#include <array>
#include <set>
#include <utility>

#include "base/canary_label.hpp"
#include "lb/core/canary.hpp"

namespace muster::lb {
namespace {

Distance counted(Distance distance, VipPolicy::Locality locality) {
  if (locality == VipPolicy::Locality::none) return Distance::far;
  if (locality == VipPolicy::Locality::zone) return std::max(distance, Distance::zone);
  return distance;
}

/// Who of `usable` is in `since`, first those that have been for longest.
std::vector<Endpoint> in_order(const std::vector<Endpoint>& usable,
                               const std::map<Endpoint, TimePoint>& since) {
  std::vector<std::pair<TimePoint, Endpoint>> order;
  for (const Endpoint& endpoint : usable) {
    const auto found = since.find(endpoint);
    if (found != since.end()) order.emplace_back(found->second, endpoint);
  }
  std::sort(order.begin(), order.end());
  std::vector<Endpoint> endpoints;
  endpoints.reserve(order.size());
  for (const auto& [when, endpoint] : order) endpoints.push_back(endpoint);
  return endpoints;
}

/// Who may get nothing though it is usable.
std::set<Endpoint> left_out(const std::vector<Endpoint>& usable,
                            const std::map<Endpoint, TimePoint>& resting,
                            const std::map<Endpoint, TimePoint>& refusing) {
  std::set<Endpoint> out;
  for (const Endpoint& endpoint : in_order(usable, refusing)) {
    if (out.size() + 1 < usable.size()) out.insert(endpoint);
  }
  const std::size_t most = out.size() + (usable.size() - out.size()) / 2;
  for (const Endpoint& endpoint : in_order(usable, resting)) {
    if (out.size() < most) out.insert(endpoint);
  }
  return out;
}

/// Describes the selectable backends of one Side.
struct SideState {
  bool has_backend = false;
  bool works = false;  // one of its backends does not fail connections
  bool is_chosen = false;
  Distance nearest = Distance::far;
};
using SideStates = std::array<SideState, 3>;  // by Side

/// The limits of ejection can leave a side with failing backends only. It then yields to the
/// others.
void choose_sides(SideStates& sides, const Candidates& candidates) {
  auto& [main_app, canary, standby] = sides;
  const bool any_works = main_app.works || canary.works || standby.works;
  for (SideState& side : sides) side.is_chosen = any_works ? side.works : side.has_backend;
  if (main_app.is_chosen || canary.is_chosen) standby.is_chosen = false;
  if (canary.is_chosen && canary_percent(candidates) == kMaxCanaryPercent)
    main_app.is_chosen = false;
}

}  // namespace

TaskPreference active_preference(const Candidates& candidates,
                                 const std::map<Endpoint, TimePoint>& refusing) {
  TaskPreference best = TaskPreference::never;
  TaskPreference best_accepting = TaskPreference::never;
  for (const auto& [endpoint, candidate] : candidates) {
    best = std::min(best, candidate.preference);
    if (!refusing.contains(endpoint))
      best_accepting = std::min(best_accepting, candidate.preference);
  }
  return best_accepting != TaskPreference::never ? best_accepting : best;
}

std::vector<Backend> select(const Candidates& candidates, VipPolicy::Locality locality,
                            const std::map<Endpoint, TimePoint>& resting,
                            const std::map<Endpoint, TimePoint>& refusing) {
  const TaskPreference active = active_preference(candidates, refusing);
  const auto is_usable = [active](const Candidate& candidate) {
    return candidate.preference == active && active != TaskPreference::never;
  };
  std::vector<Endpoint> usable;
  for (const auto& [endpoint, candidate] : candidates) {
    if (is_usable(candidate)) usable.push_back(endpoint);
  }
  const std::set<Endpoint> rest = left_out(usable, resting, refusing);
  SideStates sides;
  const auto side_state = [&sides](const Candidate& candidate) -> SideState& {
    return sides[static_cast<std::size_t>(side_of(candidate))];
  };
  for (const auto& [endpoint, candidate] : candidates) {
    if (!is_usable(candidate) || rest.contains(endpoint)) continue;
    SideState& side = side_state(candidate);
    side.has_backend = true;
    side.works = side.works || (!resting.contains(endpoint) && !refusing.contains(endpoint));
    side.nearest = std::min(side.nearest, counted(candidate.distance, locality));
  }
  choose_sides(sides, candidates);
  std::vector<Backend> backends;
  backends.reserve(candidates.size());
  for (const auto& [endpoint, candidate] : candidates) {
    if (candidate.host_down && active == TaskPreference::serving) continue;
    const SideState& side = side_state(candidate);
    const bool taken = side.is_chosen && is_usable(candidate) && !rest.contains(endpoint) &&
                       counted(candidate.distance, locality) == side.nearest;
    backends.push_back({endpoint, static_cast<std::uint16_t>(taken ? 1 : 0)});
  }
  return backends;
}

}  // namespace muster::lb
