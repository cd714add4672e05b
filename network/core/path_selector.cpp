#include "network/core/path_selector.hpp"

#include <algorithm>
#include <utility>

namespace muster::network {
namespace {

bool is_same_except_mtu(TunnelRoute one, const TunnelRoute& other) {
  one.mtu = other.mtu;
  return one == other;
}

}  // namespace

bool PathSelector::set_routes(const IpAddress& node, std::vector<TunnelRoute> routes,
                              TimePoint now) {
  Path& path = paths_[node];
  const bool changed = path.routes != routes;
  route_count_ = route_count_ - path.routes.size() + routes.size();
  if (!std::ranges::equal(path.routes, routes, is_same_except_mtu)) {
    path = Path{};
    path.due = now + kMinInterval;  // both nodes must first program their kernels
  }
  path.routes = std::move(routes);
  if (path.routes.empty()) paths_.erase(node);
  return changed;
}

std::vector<PathSelector::Probe> PathSelector::take_due(TimePoint now) {
  std::vector<Probe> probes;
  // Paths that carry traffic come first, so that attempts on other paths cannot delay a fallback.
  for (const bool in_use : {true, false}) {
    for (auto& [node, path] : paths_) {
      if (probes.size() == kMaxProbesPerTick) return probes;
      if (path.due > now || path.pending != 0) continue;
      if ((path.reason == PathReason::verified) != in_use) continue;
      path.pending = ++last_id_;
      probes.push_back({node, path.routes[path.next], path.pending});
    }
  }
  return probes;
}

bool PathSelector::record(const Probe& probe, bool responded, TimePoint now) {
  const auto found = paths_.find(probe.node);
  if (found == paths_.end() || found->second.pending != probe.id) return false;
  Path& path = found->second;
  const PathReason before = path.reason;
  path.pending = 0;
  if (responded) {
    record_response(path, now);
  } else {
    record_loss(path, now);
  }
  return path.reason != before;
}

void PathSelector::record_response(Path& path, TimePoint now) const {
  path.losses = 0;
  path.next = (path.next + 1) % path.routes.size();
  path.due = now + kMinInterval;
  if (path.reason != PathReason::verified) {
    if (++path.responses < std::max(kRequiredResponses, path.routes.size())) return;
    path.reason = PathReason::verified;
    path.verified_at = now;
  }
  if (now - path.verified_at >= kMaxBackoff) path.backoff = kFirstBackoff;
  const Duration round = std::max(kRound, kTimePerRoute * static_cast<Duration::rep>(route_count_));
  path.due = now + std::max(kMinInterval, round / static_cast<Duration::rep>(path.routes.size()));
}

void PathSelector::record_loss(Path& path, TimePoint now) {
  path.responses = 0;
  path.due = now;
  if (++path.losses < kMaxLosses) return;
  if (path.reason == PathReason::verified) ++fallbacks_;
  path.reason = PathReason::no_response;
  path.losses = 0;
  path.due = now + path.backoff;
  path.backoff = std::min(2 * path.backoff, kMaxBackoff);
}

std::optional<PathReason> PathSelector::reason(const IpAddress& node) const {
  const auto found = paths_.find(node);
  return found == paths_.end() ? std::nullopt : std::optional{found->second.reason};
}

const TunnelRoute* PathSelector::next_route(const IpAddress& node) const {
  const auto found = paths_.find(node);
  return found == paths_.end() ? nullptr : &found->second.routes[found->second.next];
}

std::vector<TunnelRoute> PathSelector::routes() const {
  std::vector<TunnelRoute> all;
  all.reserve(route_count_);
  for (const auto& [node, path] : paths_) {
    for (TunnelRoute route : path.routes) {
      route.metric = path.reason == PathReason::verified ? 0 : kStandbyMetric;
      all.push_back(route);
    }
  }
  return all;
}

}  // namespace muster::network
