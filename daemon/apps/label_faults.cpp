#include "daemon/apps/label_faults.hpp"

#include <algorithm>
#include <variant>

#include "base/nearest.hpp"
#include "base/task_identity.hpp"
#include "base/text.hpp"
#include "daemon/apps/app_tracker.hpp"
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

/// Returns the values of the ingress labels whose name has this ending.
std::set<std::string_view> label_values(const TaskList& tasks, std::string_view ending) {
  std::set<std::string_view> values;
  for (const auto& task : tasks) {
    for (const auto& [name, value] : task->app ? task->app->labels : *task->edge_labels) {
      if (!name.ends_with(ending) || name.ends_with("_DEPLOYMENT_GROUP")) continue;
      if (is_edge_label(name)) values.insert(value);
    }
  }
  return values;
}

}  // namespace

std::set<std::string> edge_groups_of(const TaskList& tasks) {
  std::set<std::string> groups;
  for (const std::string_view value : label_values(tasks, "_GROUP")) {
    for (const std::string_view group : split(value, ", \t\r\n")) groups.emplace(group);
  }
  return groups;
}

AppFinding diagnose_label(const mesos::LabelErrors::Error& error) {
  if (error.kind == "vip_label") return {Severity::failed, Reason::label_invalid, error.text};
  if (error.kind == "label_name") return {Severity::failed, Reason::label_misspelled, error.text};
  if (error.kind == mesos::kTraefikLabelKind) {
    return {
        Severity::inactive, Reason::label_warning, error.text,
        "To use muster's ingress, add these labels; see \"From Traefik\" in the migration guide"};
  }
  const Reason reason = error.kind == "vip_policy" ? Reason::label_invalid : Reason::label_warning;
  return {Severity::degraded, reason, error.text};
}

AppFinding diagnose_rejected_vip(const std::string& vip, const std::string& why) {
  return {Severity::failed, Reason::vip_rejected, "VIP " + vip + " is ignored: " + why};
}

AppFinding diagnose_edge_group(const TaskList& tasks, const std::set<std::string>& served) {
  // Without edge nodes, the labels are meant for another load balancer, such as marathon-lb.
  if (served.empty() || served.contains("*")) return {};
  const std::set<std::string> wanted = edge_groups_of(tasks);
  if (wanted.empty() && label_values(tasks, "_VHOST").empty()) return {};
  if (std::ranges::find_first_of(wanted, served) != wanted.end()) return {};
  const std::vector<std::string> known{served.begin(), served.end()};
  // marathon-lb's two conventional groups resemble each other.
  const bool is_mistake =
      wanted.empty() || (!wanted.contains("internal") && !wanted.contains("external") &&
                         nearest(*wanted.begin(), known));
  const std::string cause = wanted.empty() ? "it has no HAPROXY_GROUP"
                                           : "its HAPROXY_GROUP is " + in_quotes(join(wanted, ","));
  return {is_mistake ? Severity::failed : Severity::inactive, Reason::no_edge_group,
          "the ingress ignores the app: " + cause + ", and the edge nodes serve " + join(known)};
}

AppFactList find_masquerading_apps(const lb::Balancer& balancer, const AppTracker& tracker,
                                   const std::string& node, bool is_publisher) {
  using lb::MasqueradeReason;
  std::map<std::string, AppFinding> findings;  // by app ID
  for (const Vip& vip : balancer.table().direct_return_vips()) {
    const auto mode = balancer.return_mode(vip);
    // A node that cannot relay has a problem of its own.
    if (!mode || mode->is_direct() || mode->reason == MasqueradeReason::cannot_relay) continue;
    if (mode->reason == MasqueradeReason::pending) continue;  // part of every app's start
    if (mode->reason == MasqueradeReason::ipv6) continue;     // the site may have no IPv6 clients
    if (!is_publisher && mode->reason != MasqueradeReason::disabled) continue;
    const std::string label = balancer.targets_of(vip).label;
    const std::string cause = "on node " + node + ", VIP " + label +
                              " masquerades instead of using direct return: " + explain(*mode);
    for (const std::string& id : tracker.apps_of(label)) {
      findings.try_emplace(id, AppFinding{Severity::degraded, Reason::direct_return_off, cause});
    }
  }
  AppFactList facts;
  for (const auto& [id, finding] : findings) facts.push_back(unserved_fact(id, finding));
  return facts;
}

LabelFaults::LabelFaults(const MesosModule& mesos, const Config& config) : mesos_{mesos} {
  const std::vector<std::string>& groups = config.edge.scope.groups;
  if (config.edge.enabled) edge_groups_.insert(groups.begin(), groups.end());
}

AppFinding LabelFaults::parser_error(const Task& task) const {
  AppFinding worst;
  for (const auto& error : mesos_.label_errors(task.id)) {
    // The app works as intended while Traefik serves it.
    if (error.kind == mesos::kTraefikLabelKind) continue;
    AppFinding finding = diagnose_label(error);
    if (finding.severity > worst.severity) worst = std::move(finding);
  }
  return worst;
}

void LabelFaults::apply(const ClusterDelta& delta) {
  for (const auto& [before, after] : delta.tasks) {
    if (before != nullptr && !suspects_.empty()) {
      const std::string id = app_id_of(*before);
      const auto app = suspects_.find(id);
      if (app != suspects_.end() && app->second.erase(key_of(*before)) > 0) {
        if (app->second.empty()) suspects_.erase(app);
        update_faulty(id);
      }
    }
    if (after == nullptr || task_reason(*after) != Reason::ok) continue;
    AppFinding finding = parser_error(*after);
    if (!finding.has_failed() && !edge_groups_.empty()) {
      AppFinding group = diagnose_edge_group({after}, edge_groups_);
      if (group.has_failed()) finding = std::move(group);
    }
    if (finding.is_ok() && std::ranges::none_of(after->ports, has_literal_vip)) continue;
    const std::string id = app_id_of(*after);
    suspects_[id][key_of(*after)] = {after, std::move(finding)};
    update_faulty(id);
  }
}

/// An app's first task stands for all of them.
void LabelFaults::update_faulty(const std::string& id) {
  const auto app = suspects_.find(id);
  if (app == suspects_.end() || app->second.begin()->second.finding.is_ok()) {
    faulty_.erase(id);
  } else {
    faulty_.insert(id);
  }
}

AppFactList LabelFaults::list(const lb::Balancer* balancer, const AppTracker& tracker) const {
  std::set<std::string> ids = faulty_;
  if (balancer != nullptr) {
    for (const VipLabel& label : balancer->table().rejected_labels()) {
      for (const std::string& id : tracker.apps_of(vip_label(label))) {
        if (suspects_.contains(id)) ids.insert(id);
      }
    }
  }
  AppFactList facts;
  std::size_t group_faults = 0;
  for (const std::string& id : ids) {
    const auto& [task, finding] = suspects_.at(id).begin()->second;
    const bool is_excess =
        finding.reason == Reason::no_edge_group && ++group_faults > kMaxGroupFaults;
    if (!finding.is_ok() && !is_excess) facts.push_back(unserved_fact(id, finding));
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
