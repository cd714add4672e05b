#include "daemon/network/network_metrics.hpp"

#include <utility>

#include "daemon/network/overlay_state.hpp"

namespace muster::daemon {

NetworkMetrics::NetworkMetrics(prometheus::Registry& registry) : registry_{registry} {}

/// These metrics exist only with `network.direct`.
void NetworkMetrics::update_paths(const OverlayState& state, const std::vector<IpAddress>& peers) {
  if (!state.direct.is_enabled()) {
    for (prometheus::Gauge* gauge : by_reason_) paths_.Remove(gauge);
    by_reason_.clear();
    return;
  }
  std::vector<double> counts(network::kPathReasonCount);
  for (const IpAddress& peer : peers) ++counts[static_cast<std::size_t>(state.direct.reason(peer))];
  by_reason_.resize(counts.size());
  for (std::size_t i = 0; i < counts.size(); ++i) {
    const auto reason = static_cast<network::PathReason>(i);
    by_reason_[i] = &paths_.Add(
        {{"path", std::string{path_name(reason)}}, {"reason", std::string{to_string(reason)}}});
    by_reason_[i]->Set(counts[i]);
  }
  prometheus::Counter& fallbacks = fallbacks_.Add({});
  fallbacks.Increment(static_cast<double>(state.direct.fallbacks()) - fallbacks.Value());
}

void NetworkMetrics::update(const OverlayState& state, const std::vector<IpAddress>& peers) {
  update_paths(state, peers);
  const network::Overlay::Status& kernel = state.overlay->status();
  peers_.Set(static_cast<double>(peers.size()));
  reduced_paths_.Set(static_cast<double>(state.prober.reduced_mtus().size()));
  repairs_.Increment(static_cast<double>(kernel.repairs) - repairs_.Value());
  auto removed = std::exchange(by_pool_, {});
  const auto export_pool = [&](const prometheus::Labels& labels, const AddressPool& pool) {
    auto& [capacity, used] = by_pool_[labels];
    capacity = &capacity_.Add(labels);
    used = &used_.Add(labels);
    capacity->Set(static_cast<double>(pool.size));
    used->Set(pool.used);
    removed.erase(labels);
  };
  for (const ContainerNetwork& network : state.config.networks.all) {
    export_pool({{"network", network.name}}, state.cni_pool(network));
    // A sum would hide that one of the two pools is exhausted.
    if (!network.docker) continue;
    export_pool({{"network", network.name}, {"pool", "docker"}}, state.docker_pool(network));
  }
  for (const auto& entry : removed) {
    capacity_.Remove(entry.second.first);
    used_.Remove(entry.second.second);
  }
}

}  // namespace muster::daemon
