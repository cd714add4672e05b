#include "daemon/diagnosis/app_directory.hpp"

#include <algorithm>
#include <memory>
#include <set>
#include <utility>

#include "base/task_identity.hpp"
#include "base/text.hpp"
#include "daemon/lb/listings.hpp"
#include "lb/core/vip_table.hpp"

namespace muster::daemon {

TaskList tasks_of_app(const TaskIndex& index, AppName name) {
  const StoredTasks candidates = index.app_candidates(name);
  for (const auto& stored : candidates) name.note(stored->id());
  TaskList found;
  for (const auto& stored : candidates) {
    if (!name.matches(stored->id(), stored->name(), stored->discovery_name())) continue;
    found.push_back(std::make_shared<const Task>(stored->task()));
  }
  return found;
}

bool is_large_app(const TaskIndex& index, const lb::Balancer* balancer, const AppName& name) {
  const StoredTasks candidates = index.app_candidates(name, kMaxDiagnosedItems);
  if (count_items(candidates) > kMaxDiagnosedItems) return true;
  if (balancer == nullptr) return false;
  // Other apps may share the VIPs.
  std::set<VipLabel> labels;
  for (const auto& stored : candidates) {
    const Task task = stored->task();
    for (const TaskPort& port : task.ports) {
      for (const VipLabel& label : port.vips)
        labels.insert({label.host, label.port, label.protocol});
    }
  }
  std::size_t backends = 0;
  for (const VipLabel& label : labels) backends += balancer->table().count_backends(label);
  return backends > kMaxDiagnosedItems;
}

std::string app_with_host(const TaskIndex& index, std::string_view host) {
  const auto is_host = [host](std::string_view one) { return equals_ignoring_case(one, host); };
  for (const auto& stored : index.virtual_host_candidates(host)) {
    const Task task = stored->task();
    if (std::ranges::any_of(virtual_hosts_of(task), is_host)) return app_id_of(task);
  }
  return {};
}

}  // namespace muster::daemon
