#include "daemon/lb/dry_run.hpp"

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
                                               const std::set<IpAddress>& node,
                                               lb::Policy default_policy) {
  lb::VipTable table{default_policy};
  (void)table.set_node(node);
  (void)table.apply(all);
  std::vector<lb::Balancer::VipStatus> out;
  out.reserve(table.size());
  for (const Vip& vip : table.vips()) out.push_back(lb::planned_status(table, vip));
  return out;
}

std::vector<lb::Balancer::VipStatus> plan_local_vips(const ClusterDelta& all,
                                                     lb::Policy default_policy) {
  const std::vector<IpAddress> node = local_addresses();
  return plan_vips(all, {node.begin(), node.end()}, default_policy);
}

}  // namespace muster::daemon
