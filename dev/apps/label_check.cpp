#include "dev/apps/label_check.hpp"

#include <optional>
#include <utility>
#include <variant>
#include <vector>

#include "dev/apps/task_group.hpp"
#include "dev/cluster/network_plan.hpp"
#include "dev/marathon/marathon_json.hpp"
#include "dev/mesos/master_json.hpp"
#include "edge/core/rules.hpp"
#include "edge/core/task_versions.hpp"
#include "marathon/core/documents.hpp"
#include "mesos/core/label_errors.hpp"
#include "mesos/core/master_state.hpp"

namespace muster::dev {
namespace {

/// Returns the `/state` of a master on which one instance of the app runs.
std::string state_with_instance(const App& app, const Placement& at) {
  constexpr std::uint64_t kSeed = 1;  // no ID appears in the report
  Rng rng{kSeed};
  Master master{{master_address(), kMasterPort, "check"}, kSeed, 0};
  const std::string agent_id = master.next_agent_id();
  master.add_agent({.id = agent_id, .hostname = "node", .address = node_address(at.node)}, 0);
  master.subscribe_framework(0);
  const std::string uuid = make_uuid(rng);
  const std::string first_id = first_task_id(app, task_id(app.id, uuid, 1), 1, uuid);
  for (MesosTask& task : instance_tasks(app, at, 1, first_id, agent_id)) {
    master.add_task(std::move(task));
  }
  const MesosStatus running{.state = MesosState::running,
                            .container_id = uuid,
                            .networks = mesos_networks(app, at, true)};
  for (TaskUpdate& update : instance_updates(app, first_id, running)) {
    master.update_task(update.task_id, std::move(update.status));
  }
  return v0_state(master);
}

std::string client_address(const VipLabel& vip) {
  const auto* const name = std::get_if<VipName>(&vip.host);
  const std::string address = name == nullptr ? to_string(vip)
                                              : name->str() + std::string{kVipSuffix} + ':' +
                                                    std::to_string(vip.port.number());
  return address + '/' + std::string{to_string(vip.protocol)};
}

/// Returns what the daemon reads from Marathon: the service ports, and the ingress labels with the
/// modes that health checks imply. Returns nothing for a pod or another scheduler's task.
std::optional<MarathonApp> read_from_marathon(const App& app) {
  if (!is_marathon_app(app)) return std::nullopt;
  std::vector<App> stored{app};
  assign_service_ports(stored);
  const std::string definition = marathon_definition({std::move(stored.front()), {}, {}});
  auto parsed = marathon::parse_app(R"({"app":)" + definition + '}');
  if (!parsed || parsed->list.empty()) return std::nullopt;
  MarathonApp read = std::move(parsed->list.front().definition);
  for (const auto& [name, value] : std::exchange(read.labels, {})) {
    keep_edge_label(name, value, read.labels);
  }
  return read;
}

/// Adds the messages of `muster edge` that depend neither on other apps nor on a configuration.
void check_ingress_labels(const MarathonApp& app, const Task& task, LabelReport& report) {
  if (!edge::has_edge_labels(app.labels)) return;
  const auto problems_in = [&](std::vector<std::string> groups) {
    const edge::Scope scope{.groups = std::move(groups)};
    return edge::read_rules(app.id, app.labels, app.service_ports, task.ports, scope).problems;
  };
  for (const edge::LabelProblem& problem : problems_in({"*"})) {
    (problem.is_ignored_directive ? report.notes : report.errors)
        .insert(problem.label + ' ' + problem.what);
  }
  // A missing group is no mistake if the edge nodes serve all groups.
  for (const edge::LabelProblem& problem : problems_in({})) {
    if (problem.label == "HAPROXY_GROUP") report.notes.insert(problem.label + ' ' + problem.what);
  }
}

}  // namespace

LabelReport check_labels(const App& app) {
  PortPool pool;
  auto host_ports = take_ports(app, pool);
  if (!host_ports) return {{}, {"the app needs more host ports than a Mesos agent offers"}, {}};
  const Placement at{.host_ports = std::move(*host_ports),
                     .container_host = app.network == NetworkMode::host ? 0 : kFirstContainer};
  Problems problems;
  const auto observation =
      mesos::MasterState{}.apply_snapshot(state_with_instance(app, at), {}, problems);
  if (!observation) {
    return {{}, {"cannot check the labels: " + std::string{to_string(observation.error())}}, {}};
  }
  LabelReport report;
  for (const Problem& problem : problems.kept()) {
    const bool is_note =
        problem.kind == mesos::kTraefikLabelKind || problem.kind == "vip_port_order";
    (is_note ? report.notes : report.errors).insert(problem.what);
  }
  const std::optional<MarathonApp> definition = read_from_marathon(app);
  for (const Task& task : observation->tasks) {
    check_ingress_labels(definition.value_or(MarathonApp{app.id, {}, *task.edge_labels}), task,
                         report);
    for (const TaskPort& port : task.ports) {
      for (const VipLabel& vip : port.vips) report.vips.insert(client_address(vip));
    }
  }
  return report;
}

}  // namespace muster::dev
