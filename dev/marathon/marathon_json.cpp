#include "dev/marathon/marathon_json.hpp"

#include <algorithm>

#include "dev/cluster/network_plan.hpp"
#include "dev/json_writer.hpp"
#include "dev/marathon/marathon_json_parts.hpp"

namespace muster::dev {

namespace {

void networks(JsonWriter& out, const App& app) {
  const auto labels = [&](const std::string& network) {
    const auto found = app.network_labels.find(network);
    if (found != app.network_labels.end()) label_object(out, "labels", found->second);
  };
  out.begin_array("networks").begin_object();
  labels(app.network_name);
  if (app.network == NetworkMode::container) out.text("name", app.network_name);
  out.text("mode", app.network == NetworkMode::host     ? "host"
                   : app.network == NetworkMode::bridge ? "container/bridge"
                                                        : "container");
  for (const std::string& name : app.further_networks) {
    out.end_object().begin_object().text("name", name).text("mode", "container");
    labels(name);
  }
  out.end_object().end_array();
}

std::string protocol_of(const AppPort& port) {
  return port.protocols.size() == 1 ? port.protocols.front() : "udp,tcp";
}

void app_mappings(JsonWriter& out, const App& app) {
  out.begin_array("portMappings");
  for (const AppPort& port : app.ports) {
    out.begin_object().integer("containerPort", port.container_port.value_or(0));
    if (port.wants_host_port) out.integer("hostPort", port.fixed_host_port.value_or(0));
    label_object(out, "labels", port.labels);
    if (port.name) out.text("name", *port.name);
    if (!port.network_name.empty()) {
      out.begin_array("networkNames").text(port.network_name).end_array();
    }
    out.text("protocol", protocol_of(port)).integer("servicePort", port.service_port).end_object();
  }
  out.end_array();
}

void app_container(JsonWriter& out, const App& app) {
  const bool own_network = app.network != NetworkMode::host;
  if (!app.container && !own_network) return;
  const AppContainer container = app.container.value_or(AppContainer{});
  out.begin_object("container").text("type", container.docker ? "DOCKER" : "MESOS");
  if (!container.image.empty()) {
    out.begin_object("docker").boolean("forcePullImage", false).text("image", container.image);
    out.begin_array("parameters").end_array().boolean("privileged", false).end_object();
  }
  out.begin_array("volumes");
  for (const PersistentVolume& volume : app.volumes) {
    out.begin_object().text("containerPath", volume.container_path);
    marathon_number(out.begin_object("persistent").text("type", "root"), "size", volume.size);
    out.begin_array("constraints").end_array().end_object().text("mode", "RW").end_object();
  }
  out.end_array();
  if (own_network) app_mappings(out, app);
  out.end_object();
}

void port_definitions(JsonWriter& out, const App& app) {
  out.begin_array("portDefinitions");
  for (const AppPort& port : app.ports) {
    out.begin_object();
    if (!port.labels.empty()) label_object(out, "labels", port.labels);
    out.integer("port", port.service_port);
    if (port.name) out.text("name", *port.name);
    out.text("protocol", protocol_of(port)).end_object();
  }
  out.end_array();
}

void general_check(JsonWriter& out, const AppHealthCheck& check) {
  out.begin_object("check");
  if (check.kind == HealthKind::command) {
    out.begin_object("exec").begin_object("command").text("shell", check.command).end_object();
  } else {
    out.begin_object(check.kind == HealthKind::http ? "http" : "tcp");
    if (check.port) {
      out.integer("port", *check.port);
    } else {
      out.integer("portIndex", static_cast<std::int64_t>(check.port_index.value_or(0)));
    }
    if (check.has_path) out.text("path", check.path);
    if (check.kind == HealthKind::http) out.text("scheme", check.tls ? "HTTPS" : "HTTP");
  }
  marathon_number(out.end_object(), "intervalSeconds", check.interval_seconds);
  marathon_number(out, "timeoutSeconds", check.timeout_seconds);
  marathon_number(out, "delaySeconds", check.delay_seconds);
  out.end_object();
}

void unreachable_strategy(JsonWriter& out, const App& app) {
  if (!app.replaces_unreachable) {
    out.text("unreachableStrategy", "disabled");
    return;
  }
  out.begin_object("unreachableStrategy");
  marathon_number(out, "inactiveAfterSeconds", app.inactive_after_seconds);
  marathon_number(out, "expungeAfterSeconds", app.expunge_after_seconds);
  out.end_object();
}

void readiness_definition(JsonWriter& out, const App& app) {
  const AppReadinessCheck& check = *app.readiness_check;
  out.begin_array("readinessChecks").begin_object().text("name", check.name);
  out.text("protocol", check.tls ? "HTTPS" : "HTTP").text("path", check.path);
  out.text("portName", app.ports[check.port_index].name.value_or(""));
  marathon_number(out, "intervalSeconds", check.interval_seconds);
  marathon_number(out, "timeoutSeconds", check.timeout_seconds);
  out.begin_array("httpStatusCodesForReady");
  for (const unsigned status : check.ready_statuses) out.raw(std::to_string(status));
  out.end_array().boolean("preserveLastResponse", false).end_object().end_array();
}

/// Writes the app definition, with Marathon's defaults for the fields that muster-dev ignores.
void definition(JsonWriter& out, const AppVersion& version) {
  const App& app = version.app;
  out.text("id", app.id);
  if (!app.args.empty()) {
    out.begin_array("args");
    for (const std::string& arg : app.args) out.text(arg);
    out.end_array();
  }
  marathon_number(out, "backoffFactor", app.backoff_factor);
  marathon_number(out, "backoffSeconds", app.backoff_seconds);
  if (!app.cmd.empty()) out.text("cmd", app.cmd);
  app_container(out, app);
  marathon_number(out, "cpus", app.cpus);
  marathon_number(out, "disk", app.disk);
  if (!app.env.empty()) label_object(out, "env", app.env);
  out.text("executor", "");
  if (!app.checks.empty()) {
    out.begin_array("healthChecks");
    for (const AppHealthCheck& check : app.checks) out.raw(check_json(check));
    out.end_array();
  }
  if (app.general_check) general_check(out, *app.general_check);
  out.integer("instances", app.instances);
  label_object(out, "labels", app.labels);
  marathon_number(out, "maxLaunchDelaySeconds", app.max_launch_delay_seconds);
  marathon_number(out, "mem", app.mem);
  out.integer("gpus", app.gpus);
  networks(out, app);
  const bool host = app.network == NetworkMode::host;
  if (host) port_definitions(out, app);
  if (app.readiness_check) readiness_definition(out, app);
  if (app.resident) {
    out.begin_object("residency").integer("relaunchEscalationTimeoutSeconds", 3600);
    out.text("taskLostBehavior", "WAIT_FOREVER").end_object();
  }
  out.boolean("requirePorts", host && std::ranges::any_of(app.ports, [](const AppPort& port) {
                                return port.fixed_host_port.has_value();
                              }));
  if (app.has_kill_grace) {
    marathon_number(out, "taskKillGracePeriodSeconds", app.kill_grace_seconds);
  }
  out.begin_object("upgradeStrategy");
  marathon_number(out, "maximumOverCapacity", app.maximum_over_capacity);
  marathon_number(out, "minimumHealthCapacity", app.minimum_health_capacity);
  out.end_object();
  out.text("version", app.version).begin_object("versionInfo");
  out.text("lastScalingAt", version.scaled);
  out.text("lastConfigChangeAt", version.configured).end_object();
  out.text("killSelection", app.kills_oldest_first ? "OLDEST_FIRST" : "YOUNGEST_FIRST");
  unreachable_strategy(out, app);
  out.text("role", app.role);
}

void check_result(JsonWriter& out, const std::string& instance, const CheckResult& result) {
  out.begin_object().boolean("alive", result.alive());
  out.integer("consecutiveFailures", result.consecutive_failures);
  if (result.first_success) out.text("firstSuccess", marathon_time(*result.first_success));
  out.text("instanceId", "instance [" + instance + "]");  // Scala's toString() format
  if (result.last_success) out.text("lastSuccess", marathon_time(*result.last_success));
  if (result.last_failure) {
    out.text("lastFailure", marathon_time(*result.last_failure));
    out.text("lastFailureCause", result.last_failure_cause);
  }
  out.end_object();
}

void app_task(JsonWriter& out, const Instance& instance, bool service_ports) {
  if (!instance.task) return;  // not launched yet
  const InstanceTask& task = *instance.task;
  const bool active = instance.has_live_task();
  out.begin_object().text("appId", instance.app().id).begin_array("healthCheckResults");
  for (const CheckResult& result : instance.earlier_results) check_result(out, instance.id, result);
  for (const auto& [check, result] : instance.results) check_result(out, instance.id, result);
  out.end_array().text("host", node_address(task.at.node)).text("id", task.id);
  ip_addresses(out, task.addresses);
  out.begin_array("ports");
  if (active) host_ports(out, task.at);
  out.end_array().begin_array("servicePorts");
  if (service_ports) {
    for (const AppPort& port : instance.app().ports) out.raw(std::to_string(port.service_port));
  }
  out.end_array().text("slaveId", task.agent_id).text("state", to_string(task.state));
  if (active) {
    out.text("stagedAt", marathon_time(task.staged));
    if (task.running) out.text("startedAt", marathon_time(*task.running));
    out.text("version", instance.version());
  }
  out.begin_array("localVolumes").end_array().end_object();
}

void task_counts(JsonWriter& out, const AppRecord& record) {
  unsigned staged = 0;
  unsigned running = 0;
  unsigned healthy = 0;
  unsigned unhealthy = 0;
  for (const Instance& instance : record.instances) {
    if (instance.is_in(MesosState::staging) || instance.is_in(MesosState::starting)) ++staged;
    if (instance.is_in(MesosState::running)) ++running;
    if (instance.results.empty()) continue;  // neither healthy nor unhealthy
    const bool all_pass = std::ranges::all_of(
        instance.results, [](const auto& entry) { return entry.second.alive(); });
    ++(all_pass ? healthy : unhealthy);
  }
  out.integer("tasksStaged", staged).integer("tasksRunning", running);
  out.integer("tasksHealthy", healthy).integer("tasksUnhealthy", unhealthy);
}

void app_info(JsonWriter& out, const AppRecord& record, const AppVersion& version, bool with_tasks,
              bool with_readiness) {
  out.begin_object();
  definition(out, version);
  task_counts(out, record);
  out.begin_array("deployments");
  if (record.deployment) out.begin_object().text("id", record.deployment->id).end_object();
  out.end_array();
  if (with_readiness) readiness_results(out, record);
  if (with_tasks) {
    out.begin_array("tasks");
    for (const Instance& instance : record.instances) app_task(out, instance, false);
    out.end_array();
  }
  out.end_object();
}

}  // namespace

std::string marathon_apps(const Marathon& marathon, bool with_tasks, bool with_readiness) {
  JsonWriter out;
  out.begin_object().begin_array("apps");
  for (const auto& [id, record] : marathon.apps()) {
    if (record.is_listed()) app_info(out, record, *record.stored, with_tasks, with_readiness);
  }
  return std::move(out.end_array().end_object()).str();
}

std::string marathon_app(const AppRecord& record, bool with_readiness) {
  JsonWriter out;
  app_info(out, record, *record.stored, true, with_readiness);
  return "{\"app\":" + out.str() + "}";
}

std::string marathon_created_app(const AppRecord& record) {
  JsonWriter out;
  app_info(out, record, *record.target, false, false);
  return std::move(out).str();
}

std::string marathon_definition(const AppVersion& version) {
  JsonWriter out;
  definition(out.begin_object(), version);
  return std::move(out.end_object()).str();
}

std::string marathon_tasks(const Marathon& marathon, const std::string& app_id) {
  JsonWriter out;
  out.begin_object().begin_array("tasks");
  for (const auto& [id, record] : marathon.apps()) {
    if (!record.is_listed() || (!app_id.empty() && id != app_id)) continue;
    for (const Instance& instance : record.instances) app_task(out, instance, true);
  }
  return std::move(out.end_array().end_object()).str();
}

}  // namespace muster::dev
