// Reads Marathon pod definitions, and the `musterDev` field for tasks of other schedulers.

#include <algorithm>

#include "base/text.hpp"
#include "dev/apps/app_fields.hpp"
#include "dev/apps/app_recovery.hpp"

namespace muster::dev {

namespace {

constexpr std::size_t kMaxPodContainers = 32;
constexpr std::size_t kMaxTemplateLength = 150;  // a task ID is also a directory name

std::string shell_word(std::string_view text) {
  std::string out{"'"};
  for (const char c : text) out += c == '\'' ? std::string{"'\\''"} : std::string{c};
  return out + '\'';
}

bool is_name_character(char c) {
  return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '-';
}

std::string pod_name_field(const JsonPlace& owner) {
  const auto field = owner.find_filled("name");
  if (!field) owner.fail("\"name\" is missing");
  std::string name = field->text();
  if (!std::ranges::all_of(name, is_name_character)) {
    field->expected("a name of lowercase letters, digits and '-'");
  }
  return name;
}

AppPort read_endpoint(const JsonPlace& place, NetworkMode network) {
  place.only({"name", "containerPort", "hostPort", "protocol", "labels"}, {"networkNames"});
  AppPort port;
  port.name = pod_name_field(place);
  const auto host_port = place.find("hostPort");
  const auto container_port = place.find("containerPort");
  if (network == NetworkMode::host) {
    if (!host_port) place.fail("\"hostPort\" is missing; set it to 0 for any free port");
  } else {
    if (!container_port) place.fail("\"containerPort\" is missing; a container network needs it");
    port.container_port = container_port->port();
  }
  port.wants_host_port = host_port || network == NetworkMode::bridge;
  if (host_port && host_port->port() != 0) port.fixed_host_port = host_port->port();
  if (const auto protocols = place.find_filled("protocol")) {
    port.protocols.clear();
    for (const JsonPlace& item : protocols->items()) {
      port.protocols.push_back(ascii_lower(item.text()));  // Marathon accepts any name
    }
  } else {
    port.in_discovery = false;
    place.warn(
        "Marathon omits an endpoint without a protocol from DiscoveryInfo, so it has no VIP or SRV "
        "record; add \"protocol\": [\"tcp\"]");
  }
  if (const auto labels = place.find("labels")) port.labels = labels_field(*labels);
  return port;
}

/// Returns the container's command as a shell command line, or an empty string if it has none.
std::string read_pod_command(const JsonPlace& container) {
  const auto exec = container.find("exec");
  const auto command = exec ? exec->find("command") : std::nullopt;
  if (!command) return {};
  command->only({"shell", "argv"});
  std::string line;
  if (const auto shell = command->find_filled("shell")) {
    line = " /bin/sh -c " + shell_word(shell->text());
  } else if (const auto argv = command->find_filled("argv")) {
    for (const JsonPlace& word : argv->items()) line += ' ' + shell_word(word.text());
  } else {
    return {};
  }
  std::string variables;
  if (const auto environment = container.find("environment")) {
    for (const auto& [key, value] : environment_field(*environment)) {
      variables += ' ' + shell_word(key + '=' + value);
    }
  }
  return "env --" + variables + line;
}

std::size_t endpoint_index(const JsonPlace& probe, const App& pod) {
  const auto field = probe.find_filled("endpoint");
  if (!field) probe.fail("\"endpoint\" is missing; set it to the name of an endpoint");
  const auto port = std::ranges::find(pod.ports, std::optional{field->text()}, &AppPort::name);
  if (port == pod.ports.end()) field->expected("the name of an endpoint");
  return static_cast<std::size_t>(port - pod.ports.begin());
}

AppHealthCheck read_pod_check(const JsonPlace& place, const App& pod) {
  place.only({"http", "tcp", "exec", "delaySeconds", "gracePeriodSeconds", "intervalSeconds",
              "timeoutSeconds", "maxConsecutiveFailures"});
  AppHealthCheck check;
  if (const auto http = place.find("http")) {
    check.port_index = endpoint_index(*http, pod);
    if (const auto path = http->find_filled("path")) check.path = health_path_field(*path);
    const auto scheme = http->find_filled("scheme");
    check.tls = scheme && scheme->one_of({"HTTP", "HTTPS"}) == "HTTPS";
  } else if (const auto tcp = place.find("tcp")) {
    check.kind = HealthKind::tcp;
    check.port_index = endpoint_index(*tcp, pod);
  } else {
    check.kind = HealthKind::command;
    check.command = read_pod_command(place);
    if (check.command.empty()) place.fail("a health check needs http, tcp or exec");
  }
  read_health_times(place, check);
  return check;
}

void read_pod_container(const JsonPlace& place, App& pod) {
  place.only({"name", "exec", "resources", "endpoints", "environment", "healthCheck", "labels"},
             {"image", "user", "volumeMounts", "artifacts", "lifecycle", "check", "tty",
              "linuxInfo", "resourceLimits"});
  PodContainer container{.name = pod_name_field(place), .first_port = pod.ports.size()};
  if (std::ranges::find(pod.containers, container.name, &PodContainer::name) !=
      pod.containers.end()) {
    place.fail("container " + container.name + " is defined twice");
  }
  if (const auto endpoints = place.find("endpoints")) {
    for (const JsonPlace& item : endpoints->items()) {
      pod.ports.push_back(read_endpoint(item, pod.network));
    }
  }
  container.port_count = pod.ports.size() - container.first_port;
  if (const auto labels = place.find("labels")) container.labels = labels_field(*labels);
  if (const auto resources = place.find("resources")) {
    if (const auto cpus = resources->find("cpus")) container.cpus = cpus->number(0, 1e6);
    if (const auto mem = resources->find("mem")) container.mem = mem->number(0, 1e9);
    resources->read_if_valid("disk",
                             [&](const JsonPlace& disk) { container.disk = disk.number(0, 1e12); });
  }
  const auto add_check = [&](const JsonPlace& check) {
    pod.checks.push_back(read_pod_check(check, pod));
    container.health_check = pod.checks.size() - 1;
  };
  if (!pod.checks.empty()) {
    // Earlier releases did not read these checks, so files with invalid ones must still run.
    place.read_if_valid("healthCheck", add_check);
  } else if (const auto check = place.find("healthCheck")) {
    add_check(*check);
  }
  pod.containers.push_back(std::move(container));
}

ExecutorResources read_executor_resources(const JsonPlace& place) {
  ExecutorResources resources;
  if (const auto cpus = place.find("cpus")) resources.cpus = cpus->number(0, 1e6);
  if (const auto mem = place.find("mem")) resources.mem = mem->number(0, 1e9);
  if (const auto disk = place.find("disk")) resources.disk = disk->number(0, 1e12);
  return resources;
}

/// Reads a template for expand_task_template().
std::string template_field(const JsonPlace& place) {
  std::string text = place.text();
  const std::string sample = expand_task_template(text, 1, "0");
  const auto is_allowed = [](char c) {
    return is_name_character(c) || (c >= 'A' && c <= 'Z') || c == '_' || c == '.' || c == ':';
  };
  if (text.size() > kMaxTemplateLength || !std::ranges::all_of(sample, is_allowed)) {
    place.expected("letters, digits, '-', '_', '.', ':', {n} and {uuid}");
  }
  return text;
}

}  // namespace

void read_pod(const JsonPlace& pod, bool stand_ins, App& into) {
  pod.only({"id", "containers", "networks", "scaling", "environment", "version", "labels",
            "executorResources", "role", "scheduling"},
           {"user", "secrets", "volumes", "linuxInfo", "legacySharedCgroups"});
  read_network(pod, into);
  pod.read_if_valid("labels", [&](const JsonPlace& labels) { into.labels = labels_field(labels); });
  pod.read_if_valid("scheduling",
                    [&](const JsonPlace& scheduling) { read_pod_scheduling(scheduling, into); });
  pod.read_if_valid("executorResources", [&](const JsonPlace& resources) {
    into.executor_resources = read_executor_resources(resources);
  });
  const auto containers = pod.find_filled("containers");
  if (!containers || containers->items().size() > kMaxPodContainers) {
    pod.fail("a pod needs 1 to " + std::to_string(kMaxPodContainers) + " containers");
  }
  into.stand_in = stand_ins;
  for (const JsonPlace& item : containers->items()) {
    read_pod_container(item, into);
    const std::string command = read_pod_command(item);
    if (command.empty() && !into.stand_in) {
      item.notice("no command: one stand-in server listens on all ports of the pod");
      into.stand_in = true;
    }
    // As with Mesos' default executor, the failure of one container ends all of them.
    into.cmd += '(' + command + " || kill 0) & ";
  }
  into.cmd = into.stand_in ? std::string{} : into.cmd + "wait";
  if (const auto environment = pod.find("environment")) into.env = environment_field(*environment);
  const auto scaling = pod.find("scaling");
  if (const auto instances = scaling ? scaling->find("instances") : std::nullopt) {
    into.instances = static_cast<unsigned>(instances->integer(0, kMaxInstances));
  }
}

void read_task_style(const JsonPlace& definition, App& into) {
  const auto style = definition.find("musterDev");
  if (!style) return;
  style->only({"discoveryInfo", "taskId", "taskName"});
  if (const auto field = style->find("discoveryInfo")) into.has_discovery = field->boolean();
  if (const auto field = style->find_filled("taskName")) {
    into.name_template = template_field(*field);
    if (into.name_template.contains("{uuid}")) {
      field->fail("{uuid} is only valid in taskId; use {n}");
    }
  }
  if (const auto field = style->find_filled("taskId")) {
    into.id_template = template_field(*field);
    if (!into.id_template.contains("{uuid}")) {
      field->fail("task IDs must be unique; add {uuid}");
    }
    if (!std::ranges::all_of(into.checks, &AppHealthCheck::by_mesos)) {
      field->fail("Marathon cannot check tasks with other IDs; use MESOS_HTTP or MESOS_TCP checks");
    }
  }
}

}  // namespace muster::dev
