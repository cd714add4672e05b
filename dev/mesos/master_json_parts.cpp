#include "dev/mesos/master_json_parts.hpp"

#include <algorithm>

namespace muster::dev {

namespace {

void key_values(JsonWriter& out, const std::vector<Label>& labels) {
  out.begin_array("labels");
  for (const Label& label : labels) {
    out.begin_object().text("key", label.key).text("value", label.value).end_object();
  }
  out.end_array();
}

void port_mappings(JsonWriter& out, const std::vector<PortForward>& forwards) {
  if (forwards.empty()) return;
  out.begin_array("port_mappings");
  for (const PortForward& forward : forwards) {
    out.begin_object()
        .integer("host_port", forward.host_port)
        .integer("container_port", forward.container_port)
        .text("protocol", forward.protocol)
        .end_object();
  }
  out.end_array();
}

void resource_end(JsonWriter& out, ResourceForm form) {
  if (form == ResourceForm::total || form == ResourceForm::allocated) out.text("role", "*");
  if (form == ResourceForm::allocated) {
    out.begin_object("allocation_info").text("role", "*").end_object();
  }
  out.end_object();
}

void scalar_members(JsonWriter& out, std::string_view name, double value) {
  out.text("name", name).text("type", "SCALAR");
  out.begin_object("scalar").number("value", value).end_object();
}

void range_members(JsonWriter& out, const std::vector<PortRange>& ports) {
  out.text("name", "ports").text("type", "RANGES");
  out.begin_object("ranges").begin_array("range");
  for (const PortRange& range : ports) {
    out.begin_object().integer("begin", range.begin).integer("end", range.end).end_object();
  }
  out.end_array().end_object();
}

/// Marathon keeps the order of the ports, and merges only those that ascend by one.
std::vector<PortRange> consecutive_ranges(const std::vector<std::uint16_t>& ports) {
  std::vector<PortRange> out;
  for (const std::uint16_t port : ports) {
    if (!out.empty() && port == out.back().end + 1) {
      out.back().end = port;
    } else {
      out.push_back({.begin = port, .end = port});
    }
  }
  return out;
}

/// Writes one resource per kind. `write_owner` adds the members that follow each amount.
template <class Writer>
void owned_resources(JsonWriter& out, const Allocation& amounts, const Writer& write_owner) {
  const auto scalar = [&](std::string_view name, double value) {
    scalar_members(out.begin_object(), name, value);
    write_owner();
    out.end_object();
  };
  scalar("cpus", amounts.cpus);
  scalar("mem", amounts.mem);
  if (amounts.disk > 0) scalar("disk", amounts.disk);
  if (amounts.ports.empty()) return;
  range_members(out.begin_object(), consecutive_ranges(amounts.ports));
  write_owner();
  out.end_object();
}

void allocation_info(JsonWriter& out, const std::string& role) {
  out.begin_object("allocation_info").text("role", role).end_object();
}

void docker_members(JsonWriter& out, const MesosContainer& info, const std::string& task_id) {
  out.begin_object("docker").text("image", info.image).text("network", info.docker_network);
  port_mappings(out, info.forwards);
  out.boolean("privileged", false).begin_array("parameters");
  out.begin_object().text("key", "label").text("value", "MESOS_TASK_ID=" + task_id).end_object();
  out.end_array().boolean("force_pull_image", false).end_object();
  if (info.network_name.empty()) return;
  out.begin_array("network_infos").begin_object().text("name", info.network_name);
  out.end_object().end_array();
}

void requested_networks(JsonWriter& out, const MesosContainer& info) {
  if (info.network_name.empty()) return;
  const auto network = [&](const std::string& name, const std::vector<PortForward>& forwards) {
    out.begin_object();
    if (!info.in_pod) {
      out.begin_array("ip_addresses").begin_object().text("protocol", "IPv4");
      out.end_object().end_array();
    }
    out.text("name", name);
    const auto labels = info.network_labels.find(name);
    explicit_labels(out,
                    labels == info.network_labels.end() ? std::vector<Label>{} : labels->second);
    port_mappings(out, forwards);
    out.end_object();
  };
  out.begin_array("network_infos");
  network(info.network_name, info.forwards);
  for (const MesosNetwork& further : info.further_networks) network(further.name, further.forwards);
  out.end_array();
}

}  // namespace

void Allocation::add(const MesosTask& task) {
  add_task_only(task);
  if (task.executor) add(*task.executor);
}

void Allocation::add(const MesosExecutor& executor) {
  if (!executors.insert(executor.id).second) return;
  cpus += executor.resources.cpus;
  mem += executor.resources.mem;
  disk += executor.resources.disk;
  ports.insert(ports.end(), executor.ports.begin(), executor.ports.end());
}

void Allocation::add_task_only(const MesosTask& task) {
  cpus += task.cpus;
  mem += task.mem;
  disk += task.disk;
  ports.insert(ports.end(), task.ports.begin(), task.ports.end());
  if (!task.reservation) return;
  for (const MesosVolume& volume : task.reservation->volumes) disk += volume.size;
}

std::vector<PortRange> merged(std::vector<std::uint16_t> ports) {
  std::sort(ports.begin(), ports.end());
  std::vector<PortRange> out;
  for (const std::uint16_t port : ports) {
    if (!out.empty() && port <= out.back().end + 1) {
      out.back().end = std::max(out.back().end, port);
    } else {
      out.push_back({.begin = port, .end = port});
    }
  }
  return out;
}

void v0_resources(JsonWriter& out, std::string_view key, const Allocation& has,
                  const std::vector<PortRange>& ports) {
  out.begin_object(key)
      .number("disk", has.disk)
      .number("mem", has.mem)
      .number("gpus", 0)
      .number("cpus", has.cpus);
  if (!ports.empty()) {
    std::string text;
    for (const PortRange& range : ports) {
      text += text.empty() ? "[" : ", ";
      text += std::to_string(range.begin) + "-" + std::to_string(range.end);
    }
    out.text("ports", text + "]");
  }
  out.end_object();
}

void v1_scalar(JsonWriter& out, std::string_view name, double value, ResourceForm form) {
  scalar_members(out.begin_object(), name, value);
  resource_end(out, form);
}

void v1_ranges(JsonWriter& out, const std::vector<PortRange>& ports, ResourceForm form) {
  if (ports.empty()) return;
  range_members(out.begin_object(), ports);
  resource_end(out, form);
}

void v1_task_resources(JsonWriter& out, const MesosTask& task, const std::string& framework_id) {
  const auto write_owner = [&] {
    allocation_info(out, task.role);
    if (!task.reservation) return;
    out.begin_array("reservations").begin_object();
    out.text("type", "DYNAMIC").text("role", task.role).text("principal", "marathon");
    nested_labels(out, {{.key = "marathon_framework_id", .value = framework_id},
                        {.key = "marathon_task_id", .value = task.reservation->instance_id}});
    out.end_object().end_array();
  };
  out.begin_array("resources");
  owned_resources(out, {.cpus = task.cpus, .mem = task.mem, .disk = task.disk, .ports = task.ports},
                  write_owner);
  if (task.reservation) {
    for (const MesosVolume& volume : task.reservation->volumes) {
      scalar_members(out.begin_object(), "disk", volume.size);
      write_owner();
      out.begin_object("disk").begin_object("persistence");
      out.text("id", volume.id).text("principal", "marathon").end_object();
      out.begin_object("volume").text("mode", "RW").text("container_path", volume.container_path);
      out.end_object().end_object().end_object();
    }
  }
  out.end_array();
}

void v1_executor_resources(JsonWriter& out, const MesosTask& task) {
  Allocation amounts;
  amounts.add(*task.executor);
  out.begin_array("resources");
  owned_resources(out, amounts, [&] { allocation_info(out, task.role); });
  out.end_array();
}

void nested_labels(JsonWriter& out, const std::vector<Label>& labels) {
  if (labels.empty()) return;
  out.begin_object("labels");
  key_values(out, labels);
  out.end_object();
}

void explicit_labels(JsonWriter& out, const std::vector<Label>& labels) {
  if (labels.empty()) out.begin_object("labels").end_object();
  nested_labels(out, labels);
}

void flat_labels(JsonWriter& out, const std::vector<Label>& labels) {
  if (!labels.empty()) key_values(out, labels);
}

bool visible(const Master& master, const Master::TaskRecord& task) {
  const auto agent = master.agents().find(task.info.agent_id);
  return agent != master.agents().end() && agent->second.present;
}

std::vector<const Master::TaskRecord*> visible_tasks(const Master& master) {
  std::vector<const Master::TaskRecord*> out;
  for (const auto& [id, task] : master.tasks()) {
    if (visible(master, task)) out.push_back(&task);
  }
  return out;
}

std::vector<const MesosTask*> one_task_per_executor(
    const std::vector<const Master::TaskRecord*>& tasks) {
  std::vector<const MesosTask*> out;
  std::set<std::string> seen;
  for (const Master::TaskRecord* task : tasks) {
    const auto& executor = task->info.executor;
    if (executor && seen.insert(executor->id).second) out.push_back(&task->info);
  }
  return out;
}

void container_id(JsonWriter& out, const MesosStatus& status) {
  out.begin_object("container_id").text("value", status.container_id);
  if (!status.parent_container_id.empty()) {
    out.begin_object("parent").text("value", status.parent_container_id).end_object();
  }
  out.end_object();
}

void discovery(JsonWriter& out, const MesosTask& task) {
  if (!task.has_discovery) return;
  out.begin_object("discovery").text("visibility", "FRAMEWORK").text("name", task.discovery_name);
  out.begin_object("ports");
  if (!task.discovery_ports.empty()) {
    out.begin_array("ports");
    for (const MesosPort& port : task.discovery_ports) {
      out.begin_object().integer("number", port.number);
      if (port.name) out.text("name", *port.name);
      out.text("protocol", port.protocol);
      nested_labels(out, port.labels);
      out.end_object();
    }
    out.end_array();
  }
  out.end_object().end_object();
}

void container(JsonWriter& out, const MesosContainer& info, const std::string& task_id) {
  out.begin_object("container").text("type", info.docker ? "DOCKER" : "MESOS");
  if (info.docker) {
    docker_members(out, info, task_id);
  } else if (info.in_pod) {
    requested_networks(out, info);
    out.begin_object("linux_info").boolean("share_cgroups", false).end_object();
  } else {
    out.begin_object("mesos").end_object();
    requested_networks(out, info);
  }
  out.end_object();
}

void health_check(JsonWriter& out, const MesosHealthCheck& check) {
  out.begin_object("health_check")
      .number("delay_seconds", check.delay_seconds)
      .number("interval_seconds", check.interval_seconds)
      .number("timeout_seconds", check.timeout_seconds)
      .integer("consecutive_failures", check.consecutive_failures)
      .number("grace_period_seconds", check.grace_period_seconds);
  switch (check.kind) {
    case HealthKind::http:
      out.text("type", "HTTP").begin_object("http");
      out.text("protocol", "IPv4").text("scheme", check.tls ? "https" : "http");
      out.integer("port", check.port);
      out.text("path", check.path).end_object();
      break;
    case HealthKind::tcp:
      out.text("type", "TCP").begin_object("tcp");
      out.text("protocol", "IPv4").integer("port", check.port).end_object();
      break;
    case HealthKind::command:
      out.text("type", "COMMAND").begin_object("command");
      out.boolean("shell", true).text("value", check.command).end_object();
      break;
  }
  out.end_object();
}

void network_infos(JsonWriter& out, const std::vector<MesosNetwork>& networks,
                   void (*labels)(JsonWriter&, const std::vector<Label>&)) {
  if (networks.empty()) return;
  out.begin_array("network_infos");
  for (const MesosNetwork& network : networks) {
    out.begin_object().begin_array("ip_addresses");
    for (const std::string& address : network.addresses) {
      const bool v6 = address.find(':') != std::string::npos;
      out.begin_object().text("protocol", v6 ? "IPv6" : "IPv4").text("ip_address", address);
      out.end_object();
    }
    out.end_array();
    if (!network.name.empty()) out.text("name", network.name);
    if (network.labels) labels(out, *network.labels);
    port_mappings(out, network.forwards);
    out.end_object();
  }
  out.end_array();
}

double seconds(WallTime time) noexcept {
  return static_cast<double>(time) / 1e9;
}

}  // namespace muster::dev
