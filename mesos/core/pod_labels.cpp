#include "mesos/core/pod_labels.hpp"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/marathon_id.hpp"
#include "base/text.hpp"

namespace muster::mesos {
namespace {

/// Returns the containers of the pod instance that `id` belongs to.
std::vector<TaskInfo> pod_containers(const MarathonId& id,
                                     const std::map<TaskId, PackedTask>& tasks) {
  const std::string prefix = std::string{id.instance} + '.';
  std::vector<TaskInfo> containers;
  for (auto task = tasks.lower_bound(TaskId{prefix});
       task != tasks.end() && task->first.str().starts_with(prefix); ++task) {
    const auto other = parse_marathon_id(task->first);
    if (other && other->counter == id.counter) containers.push_back(task->second.unpack());
  }
  return containers;
}

bool has_endpoints(const TaskInfo& container) {
  return !container.ports.empty();
}

bool has_endpoint(const TaskInfo& container, const PortChoice& choice) {
  return !choice.name.empty() && std::ranges::any_of(container.ports, [&](const auto& port) {
    return equals_ignoring_case(port.name, choice.name) || Port::parse(choice.name) == port.number;
  });
}

/// Appends the pod's `vip_port` labels that select a port of the container.
template <class Label>
void inherit_port_labels(const std::vector<Label>& pod, bool owns_all_ports,
                         const TaskInfo& container, std::vector<Label>& own) {
  for (const Label& label : pod) {
    const bool is_overridden = std::ranges::count(own, label.port, &Label::port) > 0;
    if (!is_overridden && (owns_all_ports || has_endpoint(container, label.port))) {
      own.push_back(label);
    }
  }
}

/// Merges the policy labels, and the ingress labels if `with_ingress` is set.
Labels merged_labels(const Labels& own, const Labels& pod, bool with_ingress) {
  Labels ingress;
  Labels policy;
  for (const Labels* labels : {&own, &pod}) {
    for (const auto& [name, value] : *labels) {
      if (!is_edge_label(name)) {
        if (policy[name].empty()) policy[name] = value;  // an unset label has an empty value
      } else if (labels == &own || with_ingress) {
        keep_edge_label(name, value, ingress);
      }
    }
  }
  ingress.merge(policy);
  return ingress;
}

/// Returns false if a label that selects a port fits no single container.
bool inherit_labels(const TaskInfo& pod, const std::vector<TaskInfo>& containers, TaskInfo& own) {
  const bool has_port_owner =
      containers.size() == 1 || std::ranges::count_if(containers, has_endpoints) == 1;
  const bool owns_all_ports = has_port_owner && (containers.size() == 1 || has_endpoints(own));
  // Containers can share HAPROXY_GROUP, but not without other labels that may restrict access.
  const bool has_routes = std::ranges::any_of(*pod.edge_labels, [](const auto& label) {
    return is_edge_label(label.first) && label.first != "HAPROXY_GROUP";
  });
  if (!own.single) own.single = pod.single;
  if (owns_all_ports && own.vips.empty()) own.vips = pod.vips;  // only to report them
  inherit_port_labels(pod.chosen_vips, owns_all_ports, own, own.chosen_vips);
  inherit_port_labels(pod.chosen_policies, owns_all_ports, own, own.chosen_policies);
  inherit_port_labels(pod.chosen_canaries, owns_all_ports, own, own.chosen_canaries);
  const auto has_vips = [](const DeclaredPort& port) { return !port.vips.empty(); };
  if (own.canaries.empty() && std::ranges::any_of(own.ports, has_vips)) own.canaries = pod.canaries;
  if (own.misspelled_canary_key.empty() &&
      (!own.chosen_vips.empty() || std::ranges::any_of(own.ports, has_vips))) {
    own.misspelled_canary_key = pod.misspelled_canary_key;
  }
  Labels labels = merged_labels(*own.edge_labels, *pod.edge_labels,
                                owns_all_ports || (has_endpoints(own) && !has_routes));
  if (!labels.empty()) own.edge_labels = Shared{std::move(labels)};
  const auto has_owner = [&containers](const ChosenVip& vip) {
    return std::ranges::any_of(containers,
                               [&vip](const auto& each) { return has_endpoint(each, vip.port); });
  };
  return has_port_owner ||
         (!has_routes && pod.vips.empty() && std::ranges::all_of(pod.chosen_vips, has_owner));
}

}  // namespace

void add_pod_labels(const PodLabels& pods, const TaskId& id, std::map<TaskId, PackedTask>& tasks,
                    Problems& problems) {
  const auto parts = parse_marathon_id(id);
  PackedTask& packed = tasks.at(id);
  TaskInfo info = packed.unpack();
  if (!parts || info.pod_executor.empty()) return;
  const auto report = [&](std::string_view kind, std::string what) {
    problems.add(kind, "task " + in_quotes(id.str()), std::move(what),
                 "pod " + in_quotes(parts->path));
  };
  const auto pod = pods.find(info.pod_executor);
  if (pod == pods.end()) {
    return report("executor",
                  "the pod's own labels are ignored, because Mesos does not list its executor; "
                  "check that muster's credentials have the view_executors permission");
  }
  if (!inherit_labels(pod->second, pod_containers(*parts, tasks), info)) {
    report("vip_label",
           "HAPROXY or VIP labels of the pod are ignored, because they do not identify one "
           "container's endpoint; move them to the container that has the endpoint");
  }
  packed = PackedTask{info};
}

}  // namespace muster::mesos
