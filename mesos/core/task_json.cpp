#include "mesos/core/task_json.hpp"

#include <algorithm>
#include <cstdint>

#include "base/app_name.hpp"
#include "base/policy_labels.hpp"
#include "base/task_label.hpp"
#include "base/text.hpp"
#include "base/utf8.hpp"
#include "mesos/core/canary_labels.hpp"
#include "mesos/core/json_members.hpp"
#include "mesos/core/label_errors.hpp"
#include "mesos/core/label_hints.hpp"
#include "mesos/core/policy_label_reader.hpp"
#include "mesos/core/task_labels.hpp"
#include "mesos/core/vip_label.hpp"

namespace muster::mesos {
namespace {

namespace dom = simdjson::dom;

/// One task's parts, with what a Problem needs to name it.
class TaskReader {
 public:
  TaskReader(std::string_view id, std::string_view name, Problems& problems)
      : id_{id}, name_{name}, problems_{problems} {}

  void read_discovery(dom::element, TaskInfo& info);
  void read_resources(dom::element, TaskInfo& info);
  void read_container(dom::element, TaskInfo& info);
  void read_statuses(dom::element, TaskInfo& info);
  void read_labels(dom::element, TaskInfo& info);
  /// With its time, by which statuses are put in order; 0 where it has none.
  std::pair<double, StatusInfo> read_status(dom::object status);

 private:
  void read_port(dom::object port, std::size_t index, TaskInfo& info);
  void read_port_label(DeclaredPort& port, std::string_view key, std::string_view value,
                       std::size_t index);
  void read_group(dom::object network, Labels& groups, bool is_docker = false);
  void read_range_text(std::string_view text, TaskInfo& info);
  void add_range(std::uint64_t begin, std::uint64_t end, TaskInfo& info);
  void read_networks(dom::object holder, StatusInfo& status);
  void read_address(std::string_view text, std::string_view network, StatusInfo& status);
  void read_mappings(dom::object holder, std::vector<PortMapping>& out);
  void complain(std::string_view kind, std::string what, std::optional<std::size_t> port = {}) {
    const auto place = [port](std::string_view task) {
      return "task " + in_quotes(task) + (port ? ", port " + std::to_string(*port) : std::string{});
    };
    problems_.add(kind, place(id_), std::move(what), name_.empty() ? std::string{} : place(name_));
  }
  void check_spelling(std::string_view key, std::string_view value) {
    std::string hint = misspelled_label_hint(key, value);
    if (!hint.empty()) complain("label_name", std::move(hint));
  }
  void limit(std::string_view what, std::size_t max) {
    complain("limit", std::string{what} + ": only the first " + std::to_string(max) + " are used");
  }
  /// Visits `list` up to `max` elements that are objects.
  template <class Visit>
  void each(dom::array list, std::string_view what, std::size_t max, Visit visit);
  /// Passes every label to `read_access`, because a skipped ingress or policy label could lift a
  /// restriction. If that returns false, `read_other` gets those among the first kMaxLabels.
  template <class ReadAccess, class ReadOther>
  void each_label(dom::array labels, std::string_view what, ReadAccess read_access,
                  ReadOther read_other);

  std::string_view id_;
  std::string_view name_;  // empty where it is not told
  Problems& problems_;
};

template <class Visit>
void TaskReader::each(dom::array list, std::string_view what, std::size_t max, Visit visit) {
  std::size_t index = 0;
  for (const dom::element element : list) {
    if (index == max) return limit(what, max);
    dom::object object;
    if (element.get(object) == simdjson::SUCCESS) {
      visit(object, index);
    } else {
      complain("task", std::string{what} + ": an entry is not an object");
    }
    ++index;
  }
}

template <class ReadAccess, class ReadOther>
void TaskReader::each_label(dom::array labels, std::string_view what, ReadAccess read_access,
                            ReadOther read_other) {
  bool has_skipped = false;
  each(labels, what, SIZE_MAX, [&](dom::object label, std::size_t index) {
    const auto [key, value] = members_of(label, "key", "value");
    if (read_access(as_text(key), as_text(value))) return;
    has_skipped = index >= kMaxLabels;
    if (!has_skipped) read_other(as_text(key), as_text(value));
  });
  if (has_skipped) limit(what, kMaxLabels);
}

void TaskReader::read_discovery(dom::element found, TaskInfo& info) {
  dom::object discovery;
  if (found.get(discovery) != simdjson::SUCCESS) return;
  info.discovery_name = cut_text(text_member(discovery, "name"), kMaxText);
  dom::array ports;
  if (!list(discovery, "ports", ports)) return;
  each(ports, "discovery ports", kMaxPorts,
       [&](dom::object port, std::size_t index) { read_port(port, index, info); });
}

void TaskReader::read_port(dom::object port, std::size_t index, TaskInfo& info) {
  const auto members = members_of(port, "number", "name", "protocol", "labels");
  const auto number = whole_number(members[0]);
  if (number == std::uint64_t{0}) return;  // Marathon's "any port", before there is one
  const auto valid = number ? Port::from(*number) : std::nullopt;
  if (!valid) {
    complain("port", "invalid port number: expected 1 to 65535", index);
    return;
  }
  DeclaredPort declared{.name = std::string{cut_text(as_text(members[1]), kMaxText)},
                        .protocol = ascii_lower(cut_text(as_text(members[2]), kMaxText)),
                        .number = *valid,
                        .scope = PortScope::undeclared,
                        .network_name = {},
                        .vips = {},
                        .policies = {}};
  dom::array labels;
  if (list(members[3], "labels", labels)) {
    each(labels, "port labels", kMaxLabels, [&](dom::object label, std::size_t) {
      const auto [key, value] = members_of(label, "key", "value");
      if (is_misspelled_canary(as_text(key), as_text(value))) {
        info.misspelled_canary_key = cut_text(as_text(key), kMaxText);
        return;
      }
      read_port_label(declared, as_text(key), as_text(value), index);
    });
  }
  for (const KeyedValue& policy : declared.policies) {
    if (std::ranges::count(declared.vips, policy.key, &KeyedValue::key) > 0) continue;
    complain("vip_policy",
             "the policy of " + in_quotes(policy.key) + " is ignored: the port has no such label",
             index);
  }
  info.ports.push_back(std::move(declared));
}

void TaskReader::read_port_label(DeclaredPort& port, std::string_view key, std::string_view value,
                                 std::size_t index) {
  if (is_vip_key(key)) {
    const bool policy = is_policy_key(key);
    const auto canary_of = strip_canary_suffix(key);
    auto& labels = policy ? port.policies : canary_of ? port.canaries : port.vips;
    if (labels.size() == kMaxVipsPerPort) {
      complain("limit",
               "more than " + std::to_string(kMaxVipsPerPort) + " VIP labels; the rest are ignored",
               index);
    } else {
      labels.push_back(
          {std::string{(policy ? vip_key_of(key) : canary_of.value_or(key)).substr(0, kMaxText)},
           std::string{value.substr(0, kMaxVipValue + 1)}});
    }
  } else if (key == "network-name") {
    port.network_name = value.substr(0, kMaxText);
  } else if (key == "network-scope") {
    const auto scope = value == "host"        ? PortScope::host
                       : value == "container" ? PortScope::container
                                              : PortScope::undeclared;
    const bool contradicts = port.scope != PortScope::undeclared && port.scope != scope;
    if (scope == PortScope::undeclared || contradicts) {
      complain("port",
               "ignoring label network-scope=" + in_quotes(value) +
                   (contradicts ? ": it conflicts with an earlier network-scope label"
                                : ": expected \"host\" or \"container\""),
               index);
    } else {
      port.scope = scope;
    }
  } else if (is_edge_label(key)) {
    complain("label_name",
             "the label " + in_quotes(key) + " on a port is ignored; move it to the app", index);
  } else if (key == "CANARY_PERCENT") {  // it may be another program's, so it makes no standby
    complain("label_name",
             R"(the label "CANARY_PERCENT" is ignored; did you mean "VIP_0_CANARY_PERCENT"?)",
             index);
  } else {
    check_spelling(key, value);
  }
}

void TaskReader::read_resources(dom::element resources, TaskInfo& info) {
  dom::object by_name;
  if (resources.get(by_name) == simdjson::SUCCESS) {
    return read_range_text(text_member(by_name, "ports"), info);
  }
  dom::array typed;
  if (resources.get(typed) != simdjson::SUCCESS) return;
  for (const dom::element element : typed) {
    dom::object resource;
    if (element.get(resource) != simdjson::SUCCESS) continue;
    dom::object inner;
    // /state has revocable ports under a name of their own, so they are left out here too.
    if (text_member(resource, "name") != "ports" || member(resource, "revocable", inner)) continue;
    dom::array ranges;
    if (member(resource, "ranges", inner) && list(inner, "range", ranges)) {
      each(ranges, "port ranges", kMaxHostPorts, [&](dom::object range, std::size_t) {
        const auto [begin, end] = members_of(range, "begin", "end");
        add_range(whole_number(begin).value_or(0), whole_number(end).value_or(0), info);
      });
    } else if (member(resource, "scalar", inner)) {
      const std::uint64_t number = whole_number(inner, "value").value_or(0);
      add_range(number, number, info);
    }
  }
}

void TaskReader::read_range_text(std::string_view text, TaskInfo& info) {
  // "[31000-31001, 31005-31005]"
  if (text.starts_with('[')) text.remove_prefix(1);
  if (text.ends_with(']')) text.remove_suffix(1);
  const auto number = [](std::string_view digits) {
    while (digits.starts_with(' ')) digits.remove_prefix(1);
    while (digits.ends_with(' ')) digits.remove_suffix(1);
    const auto port = Port::parse(digits);
    return port ? std::uint64_t{port->number()} : 0U;
  };
  for (std::size_t at = 0; at < text.size() && info.host_ports.size() < kMaxHostPorts;) {
    const std::size_t comma = std::min(text.find(',', at), text.size());
    const std::string_view range = text.substr(at, comma - at);
    const std::size_t dash = std::min(range.find('-'), range.size());
    const std::uint64_t begin = number(range.substr(0, dash));
    add_range(begin, dash == range.size() ? begin : number(range.substr(dash + 1)), info);
    at = comma + 1;
  }
}

void TaskReader::add_range(std::uint64_t begin, std::uint64_t end, TaskInfo& info) {
  if (!Port::from(begin) || !Port::from(end) || begin > end) {
    complain("resources", "invalid port range: expected begin <= end, both from 1 to 65535");
    return;
  }
  for (std::uint64_t number = begin; number <= end; ++number) {
    if (info.host_ports.size() == kMaxHostPorts) return limit("ports in resources", kMaxHostPorts);
    info.host_ports.push_back(*Port::from(number));
  }
}

void TaskReader::read_container(dom::element found, TaskInfo& info) {
  dom::object container;
  if (found.get(container) != simdjson::SUCCESS) return;
  dom::object docker;
  if (member(container, "docker", docker)) {
    const std::string_view network = text_member(docker, "network");
    if (network == "HOST") info.network = NetworkMode::host;
    if (network == "BRIDGE") info.network = NetworkMode::bridge;
    if (network == "USER") info.network = NetworkMode::container;
    read_mappings(docker, info.container_mappings);
  }
  const bool is_docker = text_member(container, "type") == "DOCKER";
  dom::array networks;
  if (!list(container, "network_infos", networks)) return;
  each(networks, "networks", kMaxAddresses, [&](dom::object network, std::size_t) {
    Labels groups;
    read_group(network, groups, is_docker);
    add_groups(info, std::move(groups));
    if (is_docker) return;  // its mode and mappings are in `docker`
    // A NetworkInfo without a name leaves the container in the host's network (network/cni).
    const std::string_view name = text_member(network, "name");
    if (!name.empty() && info.network != NetworkMode::container) {
      info.network = name == kMesosBridgeNetwork ? NetworkMode::bridge : NetworkMode::container;
    }
    read_mappings(network, info.container_mappings);
  });
}

void TaskReader::read_group(dom::object network, Labels& groups, bool is_docker) {
  dom::array labels;
  if (!list(network, "labels", labels)) return;
  PolicyLabelReader policy{is_docker};
  each_label(
      labels, "network labels",
      [&](std::string_view key, std::string_view value) { return policy.read(key, value); },
      [&](std::string_view key, std::string_view value) { check_spelling(key, value); });
  policy.add_to(groups, text_member(network, "name"));
}

void TaskReader::read_mappings(dom::object holder, std::vector<PortMapping>& out) {
  dom::array mappings;
  if (!list(holder, "port_mappings", mappings)) return;
  each(mappings, "port mappings", kMaxMappings, [&](dom::object mapping, std::size_t) {
    const auto outside = Port::from(whole_number(mapping, "host_port").value_or(0));
    const auto inside = Port::from(whole_number(mapping, "container_port").value_or(0));
    if (!outside || !inside) {
      complain("port",
               "invalid port mapping: expected host_port and container_port from 1 to 65535");
      return;
    }
    const std::string protocol = ascii_lower(text_member(mapping, "protocol").substr(0, kMaxText));
    const auto protocols = vip_protocols(protocol);
    const bool both = protocol.empty() || protocols.size() > 1;
    if (out.size() < kMaxMappings) {
      out.push_back({*outside, *inside, both ? std::nullopt : std::optional{protocols.front()}});
    }
  });
}

void TaskReader::read_statuses(dom::element found, TaskInfo& info) {
  dom::array statuses;
  if (found.get(statuses) != simdjson::SUCCESS) return;
  // By time; where that is equal or absent the later one is the newer.
  std::vector<std::pair<double, StatusInfo>> by_time;
  by_time.reserve(std::min(statuses.size(), kMaxStatuses));
  each(statuses, "statuses", kMaxStatuses,
       [&](dom::object status, std::size_t) { by_time.push_back(read_status(status)); });
  const auto older = [](const auto& a, const auto& b) { return a.first < b.first; };
  if (!std::is_sorted(by_time.begin(), by_time.end(), older)) {
    std::stable_sort(by_time.begin(), by_time.end(), older);
  }
  for (auto& [timestamp, status] : by_time) merge_status(info, std::move(status));
}

std::pair<double, StatusInfo> TaskReader::read_status(dom::object status) {
  const auto [state, timestamp, healthy, container] =
      members_of(status, "state", "timestamp", "healthy", "container_status");
  std::pair<double, StatusInfo> read;
  auto& [time, out] = read;
  if (timestamp && timestamp->get(time) != simdjson::SUCCESS) time = 0;
  constexpr double kMaxSeconds = 1e11;  // keeps the conversion to an integer in range
  if (time > 0 && time < kMaxSeconds) out.time_ms = static_cast<std::uint64_t>(time * 1000);
  out.state = parse_task_state(as_text(state)).value_or(TaskState::unknown);
  bool is_healthy = false;
  if (healthy && healthy->get(is_healthy) == simdjson::SUCCESS) out.healthy = is_healthy;
  dom::object of_container;
  // While a task starts these are the agent's; merge_status() takes those of RUNNING only.
  if (out.state == TaskState::running && container &&
      container->get(of_container) == simdjson::SUCCESS) {
    read_networks(of_container, out);
  }
  return read;
}

void TaskReader::read_networks(dom::object holder, StatusInfo& status) {
  dom::array networks;
  if (!list(holder, "network_infos", networks)) return;
  each(networks, "networks", kMaxAddresses, [&](dom::object network, std::size_t) {
    status.has_networks = true;
    const std::string_view name = text_member(network, "name").substr(0, kMaxText);
    read_mappings(network, status.mappings);
    read_group(network, status.groups);
    dom::array addresses;
    if (!list(network, "ip_addresses", addresses)) {
      const std::string_view legacy = text_member(network, "ip_address");  // Mesos < 0.26
      if (!legacy.empty()) read_address(legacy, name, status);
      return;
    }
    each(addresses, "addresses", kMaxAddresses, [&](dom::object address, std::size_t) {
      const std::string_view text = text_member(address, "ip_address");
      if (!text.empty()) read_address(text, name, status);
    });
  });
}

void TaskReader::read_address(std::string_view text, std::string_view network, StatusInfo& status) {
  // CNI leaves the prefix length at IPv6 addresses, and "protocol" says IPv4 where it was not set.
  const auto address = IpAddress::parse(text.substr(0, text.find('/')));
  if (!address || !address->is_unicast()) {
    complain("address", in_quotes(text) + " is not a valid container address");
  } else if (status.addresses.size() == kMaxAddresses) {
    limit("addresses", kMaxAddresses);
  } else {
    status.addresses.push_back({*address, std::string{network}});
  }
}

void TaskReader::read_labels(dom::element found, TaskInfo& info) {
  dom::array labels;
  if (!list(Found{found}, "labels", labels)) return;
  Labels edge_labels;
  Labels groups = *info.edge_labels;
  PolicyLabelReader policy;
  constexpr std::size_t kMaxTraefikLabels = 12;  // that the hint names
  std::vector<std::string_view> traefik_labels;
  const auto read_access = [&](std::string_view key, std::string_view value) {
    if (!is_edge_label(key)) return policy.read(key, value);
    keep_edge_label(key, value, edge_labels);
    return true;
  };
  each_label(labels, "task labels", read_access, [&](std::string_view key, std::string_view value) {
    if (key.starts_with("traefik.") && traefik_labels.size() < kMaxTraefikLabels) {
      traefik_labels.push_back(key);
    }
    TaskLabelError fault = parse_task_label(key, value, info);
    if (!fault.what.empty()) complain(fault.kind, std::move(fault.what));
    if (!is_task_label(key)) check_spelling(key, value);
  });
  if (!traefik_labels.empty() && edge_labels.empty()) {
    complain(kTraefikLabelKind, traefik_label_hint(traefik_labels));
  }
  policy.add_to(groups, "");
  edge_labels.merge(groups);
  if (!edge_labels.empty()) info.edge_labels = Shared{std::move(edge_labels)};
}

/// Records the networks of a task with policy labels. Those of an executor are unknown.
void read_task_label_networks(const TaskMembers& members, TaskInfo& info) {
  std::vector<std::string_view> names;
  dom::object container;
  dom::array networks;
  const bool has_container =
      members.container && members.container->get(container) == simdjson::SUCCESS;
  if (has_container && list(container, "network_infos", networks)) {
    for (const dom::element element : networks) {
      dom::object network;
      if (names.size() < kMaxAddresses && element.get(network) == simdjson::SUCCESS) {
        names.push_back(text_member(network, "name"));
      }
    }
  }
  std::erase(names, std::string_view{});
  if (names.empty() && !id_text(members.executor_id).empty()) return;
  for (const ContainerAddress& address : info.addresses) {
    if (!address.network.empty()) names.emplace_back(address.network);
  }
  const bool is_docker = has_container && text_member(container, "type") == "DOCKER";
  add_task_label_networks(names, is_docker, info);
}

}  // namespace

std::optional<std::string> id_value(dom::element element) {
  const std::string_view text = id_text(element);
  return text.empty() ? std::nullopt : std::optional{std::string{text}};
}

std::optional<std::string> id_member(dom::object object, std::string_view key) {
  dom::element element;
  if (object[key].get(element) != simdjson::SUCCESS) return std::nullopt;
  return id_value(element);
}

std::optional<TaskState> state_member(dom::object object, std::string_view key) {
  return parse_task_state(text_member(object, key));
}

StatusInfo status_from_json(dom::object status, std::string_view task, Problems& problems) {
  return TaskReader{task, {}, problems}.read_status(status).second;
}

TaskInfo pod_labels_from_json(dom::element labels, std::string_view executor, Problems& problems) {
  TaskInfo info;
  TaskReader{executor, executor.substr(0, executor.rfind('.')), problems}.read_labels(labels, info);
  return info;
}

std::optional<TaskKey> task_key_from_json(dom::object task) {
  auto id = id_member(task, "task_id");
  if (!id) id = id_member(task, "id");
  auto framework = id_member(task, "framework_id");
  if (!id || !framework) return std::nullopt;
  return TaskKey{FrameworkId{std::move(*framework)}, TaskId{std::move(*id)}};
}

std::optional<std::pair<TaskKey, TaskInfo>> task_from_json(dom::object task, OwnerIds& owners,
                                                           Problems& problems) {
  const TaskMembers members{task};
  const std::string_view id = id_text(members.task_id, members.id);
  const std::string_view agent = id_text(members.agent_id, members.slave_id);
  const std::string_view framework = id_text(members.framework_id);
  const auto state = parse_task_state(as_text(members.state));
  const std::string_view name = as_text(members.name);
  if (id.empty() || agent.empty() || framework.empty() || !state || name.size() > kMaxText) {
    problems.add(
        "task", id.empty() ? std::string{"unidentified task"} : "task " + in_quotes(id),
        "ignored: the task ID, framework ID, agent ID, name or state is missing or invalid",
        id.empty() || name.empty() ? std::string{} : "task " + in_quotes(name));
    return std::nullopt;
  }
  TaskInfo info;
  info.agent = owners.agent(agent);
  info.name = name;
  info.state = *state;
  if (!is_terminal(*state)) {
    info.has_health_check = members.health_check && members.health_check->is_object();
    TaskReader reader{id, name, problems};
    if (members.discovery) reader.read_discovery(*members.discovery, info);
    if (members.resources) reader.read_resources(*members.resources, info);
    if (members.container) reader.read_container(*members.container, info);
    if (members.statuses) reader.read_statuses(*members.statuses, info);
    if (members.labels) reader.read_labels(*members.labels, info);
    if (has_group_label(*info.edge_labels)) read_task_label_networks(members, info);
  }
  TaskKey key{owners.framework(framework), TaskId{std::string{id}}};
  const std::string_view executor = id_text(members.executor_id);
  if (!executor.empty() && is_pod_task(key.task)) info.pod_executor = executor;
  return std::pair{std::move(key), std::move(info)};
}

}  // namespace muster::mesos
