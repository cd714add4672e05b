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

std::string actions_json(const std::string& step, const std::string& app_id) {
  JsonWriter out;
  out.begin_object().begin_array("actions").begin_object();
  out.text("action", step).text("app", app_id).end_object().end_array();
  return std::move(out.end_object()).str();
}

std::string plan_json(const std::string& app_id, const Marathon::Deployment& deployment) {
  JsonWriter out;
  out.begin_object().text("id", deployment.id).begin_array("steps");
  for (const std::string& step : deployment.steps) out.raw(actions_json(step, app_id));
  return std::move(out.end_array().text("version", deployment.version).end_object()).str();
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

std::string event_deployment(std::string_view type, const std::string& app_id,
                             const Marathon::Deployment& deployment, std::size_t step,
                             WallTime now) {
  JsonWriter out;
  out.begin_object();
  const bool is_final = type == "deployment_success" || type == "deployment_failed";
  if (is_final) out.text("id", deployment.id);
  out.raw("plan", plan_json(app_id, deployment));
  if (!is_final) out.raw("currentStep", actions_json(deployment.steps[step], app_id));
  return event(std::move(out), type, now);
}

std::string event_check_added(const App& app, const AppHealthCheck& check, WallTime now) {
  JsonWriter out;
  out.begin_object().text("appId", app.id).text("version", app.version);
  out.raw("healthCheck", check_json(check));
  return event(std::move(out), "add_health_check_event", now);
}

std::string event_check_failed(const Marathon::Instance& instance, const App& app,
                               const AppHealthCheck& check, WallTime now) {
  JsonWriter out;
  out.begin_object().text("appId", app.id);
  out.text("taskId",
           instance_id(instance.task_id));  // despite the key, Marathon sends the instance ID
  out.raw("healthCheck", check_json(check));
  return event(std::move(out), "failed_health_check_event", now);
}

std::string event_check_changed(const Marathon::Instance& instance, const App& app, bool alive,
                                WallTime now) {
  JsonWriter out;
  out.begin_object().text("appId", app.id).text("instanceId", instance_id(instance.task_id));
  out.text("version", instance.version).boolean("alive", alive);
  return event(std::move(out), "health_status_changed_event", now);
}

std::string event_health_changed(const Marathon::Instance& instance, const App& app,
                                 std::optional<bool> healthy, WallTime now) {
  JsonWriter out;
  out.begin_object().text("instanceId", instance_id(instance.task_id)).text("runSpecId", app.id);
  out.raw("healthy", !healthy ? "null" : *healthy ? "true" : "false");
  out.text("runSpecVersion", instance.version);
  return instance_event(std::move(out), "instance_health_changed_event", now);
}

std::string event_unhealthy_kill(const Marathon::Instance& instance, const App& app,
                                 const CheckResult& last, WallTime now) {
  JsonWriter out;
  out.begin_object().text("appId", app.id).text("taskId", instance.task_id);
  out.text("instanceId", instance_id(instance.task_id)).text("version", instance.version);
  out.text("reason", last.last_failure ? last.last_failure_cause : "unknown");
  out.text("host", node_address(instance.at.node)).text("slaveId", instance.agent_id);
  return event(std::move(out), "unhealthy_instance_kill_event", last.last_failure.value_or(now));
}

std::string event_status(const Marathon::Instance& instance, const App& app,
                         const std::string& message, WallTime now) {
  JsonWriter out;
  out.begin_object().text("slaveId", instance.agent_id).text("taskId", instance.task_id);
  out.text("taskStatus", to_string(instance.state)).text("message", message);
  out.text("appId", app.id).text("host", node_address(instance.at.node));
  ip_addresses(out, instance.addresses);
  out.begin_array("ports");
  host_ports(out, instance.at);
  out.end_array().text("version", instance.version);
  return event(std::move(out), "status_update_event", now);
}

std::string event_instance(const Marathon::Instance& instance, const App& app,
                           std::string_view condition, bool on_agent, WallTime now) {
  JsonWriter out;
  out.begin_object().text("instanceId", instance_id(instance.task_id));
  out.text("condition", condition).text("runSpecId", app.id);
  if (on_agent) {
    out.text("agentId", instance.agent_id).text("host", node_address(instance.at.node));
  } else {
    out.raw("agentId", "null").raw("host", "null");
  }
  out.text("runSpecVersion", instance.version);
  return instance_event(std::move(out), "instance_changed_event", now);
}

}  // namespace muster::dev
