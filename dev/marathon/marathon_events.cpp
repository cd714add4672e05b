#include "dev/cluster/network_plan.hpp"
#include "dev/json_writer.hpp"
#include "dev/marathon/marathon_json.hpp"
#include "dev/marathon/marathon_json_parts.hpp"

namespace muster::dev {

namespace {

/// Formats a Server-Sent Event. Most events end with `eventType` and `timestamp`.
std::string event(JsonWriter&& data, std::string_view type, WallTime now) {
  data.text("eventType", type).text("timestamp", marathon_time(now)).end_object();
  return "event: " + std::string{type} + "\r\ndata: " + data.str() + "\r\n\r\n";
}

/// Instance events have these two fields in the opposite order.
std::string instance_event(JsonWriter&& data, std::string_view type, WallTime now) {
  data.text("timestamp", marathon_time(now)).text("eventType", type).end_object();
  return "event: " + std::string{type} + "\r\ndata: " + data.str() + "\r\n\r\n";
}

void plan(JsonWriter& out, const App& app, const Deployment& deployment) {
  plan_fields(out.begin_object("plan"), app, deployment);
  out.end_object();
}

}  // namespace

std::string event_stream_change(bool attached, const std::string& address, WallTime now) {
  JsonWriter out;
  out.begin_object().text("remoteAddress", address);
  return event(std::move(out), attached ? "event_stream_attached" : "event_stream_detached", now);
}

std::string event_of_app(std::string_view type, const std::string& app_id, WallTime now) {
  JsonWriter out;
  out.begin_object().text("appId", app_id);
  return event(std::move(out), type, now);
}

std::string event_group_changed(const std::string& version, WallTime now) {
  JsonWriter out;
  out.begin_object().text("groupId", "/").text("version", version);
  return event(std::move(out), "group_change_success", now);
}

std::string event_group_change_failed(const std::string& version, std::string_view reason,
                                      WallTime now) {
  JsonWriter out;
  out.begin_object().text("groupId", "/").text("version", version).text("reason", reason);
  return event(std::move(out), "group_change_failed", now);
}

std::string event_api_post(const AppVersion& version, const std::string& client,
                           const std::string& uri, WallTime now) {
  JsonWriter out;
  out.begin_object().text("clientIp", client).text("uri", uri);
  out.raw("appDefinition", marathon_definition(version));
  return event(std::move(out), "api_post_event", now);
}

std::string event_pod_change(std::string_view type, const std::string& client,
                             const std::string& uri, WallTime now) {
  JsonWriter out;
  out.begin_object().text("clientIp", client).text("uri", uri);
  return event(std::move(out), type, now);
}

std::string event_deployment_step(std::string_view type, const App& app,
                                  const Deployment& deployment, DeploymentStep step, WallTime now) {
  JsonWriter out;
  plan(out.begin_object(), app, deployment);
  out.raw("currentStep", step_json(app, step));
  return event(std::move(out), type, now);
}

std::string event_deployment_success(const App& app, const Deployment& deployment, WallTime now) {
  JsonWriter out;
  plan(out.begin_object().text("id", deployment.id), app, deployment);
  return event(std::move(out), "deployment_success", now);
}

std::string event_deployment_failed(const App& app, const Deployment& deployment,
                                    std::string_view reason, WallTime now) {
  JsonWriter out;
  plan(out.begin_object().text("id", deployment.id), app, deployment);
  out.text("reason", reason);
  return event(std::move(out), "deployment_failed", now);
}

std::string event_check_added(const App& app, const AppHealthCheck& check, WallTime now) {
  JsonWriter out;
  out.begin_object().text("appId", app.id).text("version", app.version);
  out.raw("healthCheck", check_json(check));
  return event(std::move(out), "add_health_check_event", now);
}

std::string event_check_failed(const Instance& instance, const AppHealthCheck& check,
                               WallTime now) {
  JsonWriter out;
  out.begin_object().text("appId", instance.app().id);
  out.text("taskId", instance.id);  // despite the key, Marathon sends the instance ID
  out.raw("healthCheck", check_json(check));
  return event(std::move(out), "failed_health_check_event", now);
}

std::string event_check_changed(const Instance& instance, bool alive, WallTime now) {
  JsonWriter out;
  out.begin_object().text("appId", instance.app().id).text("instanceId", instance.id);
  out.text("version", instance.version()).boolean("alive", alive);
  return event(std::move(out), "health_status_changed_event", now);
}

std::string event_health_changed(const Instance& instance, std::optional<bool> healthy,
                                 WallTime now) {
  JsonWriter out;
  out.begin_object().text("instanceId", instance.id).text("runSpecId", instance.app().id);
  out.raw("healthy", !healthy ? "null" : *healthy ? "true" : "false");
  out.text("runSpecVersion", instance.version());
  return instance_event(std::move(out), "instance_health_changed_event", now);
}

std::string event_unhealthy_kill(const Instance& instance, const CheckResult& last, WallTime now) {
  const InstanceTask& task = *instance.task;
  JsonWriter out;
  out.begin_object().text("appId", instance.app().id).text("taskId", task.id);
  out.text("instanceId", instance.id).text("version", instance.version());
  out.text("reason", last.last_failure ? last.last_failure_cause : "unknown");
  out.text("host", node_address(task.at.node)).text("slaveId", task.agent_id);
  return event(std::move(out), "unhealthy_instance_kill_event", last.last_failure.value_or(now));
}

std::string event_status(const Instance& instance, const std::string& task_id,
                         const std::string& message, WallTime now) {
  const InstanceTask& task = *instance.task;
  JsonWriter out;
  out.begin_object().text("slaveId", task.agent_id).text("taskId", task_id);
  out.text("taskStatus", to_string(task.state)).text("message", message);
  out.text("appId", instance.app().id).text("host", node_address(task.at.node));
  ip_addresses(out, task.addresses);
  out.begin_array("ports");
  host_ports(out, task.at);
  out.end_array().text("version", instance.version());
  return event(std::move(out), "status_update_event", now);
}

std::string event_instance(const Instance& instance, std::string_view condition, WallTime now) {
  JsonWriter out;
  out.begin_object().text("instanceId", instance.id);
  out.text("condition", condition).text("runSpecId", instance.app().id);
  if (instance.task) {
    out.text("agentId", instance.task->agent_id).text("host", node_address(instance.task->at.node));
  } else {
    out.raw("agentId", "null").raw("host", "null");
  }
  out.text("runSpecVersion", instance.version());
  return instance_event(std::move(out), "instance_changed_event", now);
}

std::string event_unknown_instance_terminated(const TaskRef& task, WallTime now) {
  JsonWriter out;
  out.begin_object().text("instanceId", task.instance_id).text("runSpecId", task.app_id);
  out.text("condition", "Killed");
  return instance_event(std::move(out), "unknown_instance_terminated_event", now);
}

}  // namespace muster::dev
