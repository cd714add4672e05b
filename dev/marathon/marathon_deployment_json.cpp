#include "dev/json_writer.hpp"
#include "dev/marathon/marathon_json.hpp"
#include "dev/marathon/marathon_json_parts.hpp"

namespace muster::dev {

namespace {

void action_fields(JsonWriter& out, const App& app, DeploymentStep step) {
  const bool is_pod = !app.containers.empty();
  const std::string verb = step == DeploymentStep::start     ? "Start"
                           : step == DeploymentStep::scale   ? "Scale"
                           : step == DeploymentStep::restart ? "Restart"
                                                             : "Stop";
  out.text("action", verb + (is_pod ? "Pod" : "Application")).text(is_pod ? "pod" : "app", app.id);
}

void deployment_status(JsonWriter& out, const AppRecord& record) {
  const App& app = record.app();
  const Deployment& deployment = *record.deployment;
  plan_fields(out.begin_object(), app, deployment);
  out.begin_array("affectedApps");
  if (app.containers.empty()) out.text(app.id);
  out.end_array().begin_array("affectedPods");
  if (!app.containers.empty()) out.text(app.id);
  out.end_array().begin_array("currentActions").begin_object();
  action_fields(out, app, deployment.steps.back());
  readiness_results(out, record);
  const auto steps = static_cast<std::int64_t>(deployment.steps.size());
  out.end_object().end_array().integer("currentStep", steps).integer("totalSteps", steps);
  out.end_object();
}

}  // namespace

std::string step_json(const App& app, DeploymentStep step) {
  JsonWriter out;
  action_fields(out.begin_object().begin_array("actions").begin_object(), app, step);
  return std::move(out.end_object().end_array().end_object()).str();
}

void plan_fields(JsonWriter& out, const App& app, const Deployment& deployment) {
  out.text("id", deployment.id).begin_array("steps");
  for (const DeploymentStep step : deployment.steps) out.raw(step_json(app, step));
  out.end_array().text("version", deployment.version);
}

void readiness_results(JsonWriter& out, const AppRecord& record) {
  out.begin_array("readinessCheckResults");
  for (const Instance& instance : record.instances) {
    if (!has_readiness_check(record, instance) || !instance.ready || !instance.has_live_task()) {
      continue;
    }
    out.begin_object().text("name", instance.app().readiness_check->name);
    out.text("taskId", instance.task->id).boolean("ready", *instance.ready).end_object();
  }
  out.end_array();
}

std::string marathon_deployments(const Marathon& marathon) {
  JsonWriter out;
  out.begin_array();
  for (const auto& [id, record] : marathon.apps()) {
    if (record.deployment && record.app().id_template.empty()) deployment_status(out, record);
  }
  return std::move(out.end_array()).str();
}

std::string marathon_pods(const Marathon& marathon) {
  JsonWriter out;
  out.begin_array();
  for (const auto& [id, record] : marathon.apps()) {
    if (record.stored && !record.stored->app.containers.empty()) {
      out.raw(marathon_pod(record.stored->app));
    }
  }
  return std::move(out.end_array()).str();
}

}  // namespace muster::dev
