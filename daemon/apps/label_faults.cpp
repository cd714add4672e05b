#include "daemon/apps/label_faults.hpp"

#include <algorithm>
#include <variant>

#include "base/task_identity.hpp"
#include "daemon/diagnosis/app_status.hpp"
#include "daemon/lb/listings.hpp"
#include "daemon/mesos/mesos_module.hpp"
#include "lb/core/vip_table.hpp"

namespace muster::daemon {
namespace {

/// The group of other edge nodes can resemble this node's, and all its apps then look misspelled.
constexpr std::size_t kMaxGroupFaults = 20;

bool has_literal_vip(const TaskPort& port) {
  return std::ranges::any_of(
      port.vips, [](const VipLabel& vip) { return std::holds_alternative<IpAddress>(vip.host); });
}

}  // namespace

api::Diagnosis LabelFaults::parser_error(const Task& task) const {
  api::Diagnosis worst;
  for (const auto& error : mesos_.label_errors(task.id)) {
    // The app works as intended while Traefik serves it.
    if (error.kind == mesos::kTraefikLabelKind) continue;
    api::Diagnosis status = diagnose_label(error);
    if (status.has_failed()) return status;
    if (worst.is_ok()) worst = std::move(status);
  }
  return worst;
}

void LabelFaults::apply(const ClusterDelta& delta) {
  for (const auto& [before, after] : delta.tasks) {
    if (before != nullptr && !suspects_.empty()) {
      const auto app = suspects_.find(app_id_of(*before));
      if (app != suspects_.end() && app->second.erase(key_of(*before)) > 0 && app->second.empty()) {
        suspects_.erase(app);
      }
    }
    if (after == nullptr || task_reason(*after) != Reason::ok) continue;
    api::Diagnosis status = parser_error(*after);
    if (!status.has_failed() && !edge_groups_.empty()) {
      api::Diagnosis group = diagnose_edge_group({after}, edge_groups_);
      if (group.has_failed()) status = std::move(group);
    }
    if (status.is_ok() && std::ranges::none_of(after->ports, has_literal_vip)) continue;
    suspects_[app_id_of(*after)][key_of(*after)] = {after, std::move(status)};
  }
}

AppFactList LabelFaults::list(const lb::Balancer* balancer) const {
  AppFactList facts;
  std::size_t group_faults = 0;
  for (const auto& [id, tasks] : suspects_) {
    const auto& [task, status] = tasks.begin()->second;
    const bool is_excess = status.reason == "no_edge_group" && ++group_faults > kMaxGroupFaults;
    if (!status.is_ok() && !is_excess) facts.push_back(unserved_fact(id, status));
    if (balancer == nullptr) continue;
    for (const TaskPort& port : task->ports) {
      for (const VipLabel& vip : port.vips) {
        const std::string owner{balancer->table().whose(vip)};
        if (owner.empty() || !balancer->vips_of(std::vector{vip}).empty()) continue;
        facts.push_back(unserved_fact(id, diagnose_rejected_vip(vip_label(vip), owner)));
      }
    }
  }
  // Clients may use another address, such as the tasks' DNS name, so only refusals fail the app.
  for (AppFact& fact : facts) fact.is_partial = true;
  return facts;
}

}  // namespace muster::daemon
