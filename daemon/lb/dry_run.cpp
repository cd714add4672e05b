#include "daemon/lb/dry_run.hpp"

#include <algorithm>
#include <utility>

#include "base/io/local_addresses.hpp"
#include "lb/core/vip_table.hpp"

namespace muster::daemon {
namespace {

template <class T, class Map>
std::vector<Change<T>> as_additions(const Map& objects) {
  std::vector<Change<T>> out;
  out.reserve(objects.size());
  for (const auto& [key, object] : objects) out.push_back({nullptr, object});
  return out;
}

}  // namespace

std::function<ClusterDelta()> deferred_snapshot(const cluster::Table& view) {
  ClusterDelta all;
  all.complete = true;
  all.agents = as_additions<Agent>(view.agents());
  all.masters = as_additions<Master>(view.masters());
  all.vips = as_additions<VipAllocation>(view.vips());
  return [others = std::move(all), tasks = view.list()] {
    ClusterDelta whole = others;
    whole.tasks.reserve(tasks.size());
    for (const auto& task : tasks) {
      whole.tasks.push_back({nullptr, std::make_shared<const Task>(task->task())});
    }
    return whole;
  };
}

std::vector<lb::Balancer::VipStatus> plan_vips(const ClusterDelta& all,
                                               const std::set<IpAddress>& node) {
  lb::VipTable table;
  (void)table.set_node(node);
  (void)table.apply(all);
  std::vector<lb::Balancer::VipStatus> out;
  out.reserve(table.size());
  for (const Vip& vip : table.vips()) {
    auto& status = out.emplace_back(
        lb::Balancer::VipStatus{.name = table.name_of(vip), .vip = vip, .backends = {}});
    const auto standby = table.standby(vip);
    const auto host_endpoints = table.host_endpoints(vip);
    const auto faults = table.faults(vip);
    const auto service = table.desired(vip);
    if (service) {
      status.policy = service->policy;
      status.affinity_seconds = service->affinity_seconds;
    }
    for (const Backend& backend : service ? service->backends : std::vector<Backend>{}) {
      status.backends.push_back(
          {.endpoint = backend.endpoint,
           .weight = backend.weight,
           .stands_by = std::ranges::binary_search(standby, backend.endpoint)});
      if (const auto fault = faults.find(backend.endpoint); fault != faults.end()) {
        status.backends.back().host_down = fault->second.host_down;
        status.backends.back().last_resort = fault->second.last_resort;
      }
      if (const auto host = host_endpoints.find(backend.endpoint); host != host_endpoints.end()) {
        status.backends.back().host_endpoint = host->second;
      }
    }
  }
  return out;
}

std::vector<lb::Balancer::VipStatus> plan_local_vips(const ClusterDelta& all) {
  const std::vector<IpAddress> node = local_addresses();
  return plan_vips(all, {node.begin(), node.end()});
}

}  // namespace muster::daemon
