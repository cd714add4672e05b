#include <cstdlib>
#include <filesystem>
#include <sstream>

#include <boost/json/serialize.hpp>
#include <doctest/doctest.h>

#include "dev/marathon/marathon_json.hpp"
#include "tests/support/skip.hpp"
#include "tests/unit/dev/marathon_driver.hpp"
#include "tests/unit/dev/shape.hpp"

// Compares the field names and types of the emulated Marathon with recordings of real servers of
// similar versions. This test shares no code with muster's parser.

namespace fs = std::filesystem;
using namespace muster::dev;
using namespace muster::testing;

namespace {

/// Sorts keys and replaces fractions with integers. Some recordings passed through tools that sort
/// keys, and a number's format depends on its value.
json::value normalize(const json::value& value) {
  if (value.is_double()) return 0;
  if (value.is_array()) {
    json::array out;
    for (const json::value& item : value.get_array()) out.push_back(normalize(item));
    return out;
  }
  if (!value.is_object()) return value;
  std::map<std::string, json::value> sorted;
  for (const auto& member : value.get_object()) {
    sorted.emplace(member.key(), normalize(member.value()));
  }
  json::object out;
  for (const auto& [key, member] : sorted) out[key] = member;
  return out;
}

/// Fields that only appear with certain app definitions, agent flags or later Marathon versions.
const std::set<std::string>& optional_fields() {
  static const std::set<std::string> fields{
      "args", "check",      "checkResult",    "cmd",  "env",  "fetch",          "region",
      "role", "tasksStats", "resourceLimits", "user", "zone", "lastTaskFailure"};
  return fields;
}

void add_part(Shapes& out, const std::string& kind, const json::object& from, const char* key) {
  const json::value* part = from.if_contains(key);
  if (part == nullptr) return;
  const json::array one{*part};
  for (const json::value& item : part->is_array() ? part->get_array() : one) {
    out.add(kind, item.as_object(), {"labels"});
  }
}

void add_task(Shapes& out, const json::object& recorded) {
  json::object task = recorded;
  for (const json::value& result : list(task, "healthCheckResults")) {
    // The recordings of these versions contain no failed results.
    if (result.at("alive").as_bool()) out.add("result", result.as_object(), {});
  }
  for (const std::string& key : optional_fields()) task.stable_erase(key);
  out.add("task " + word(task, "state"), task, {"healthCheckResults", "servicePorts"});
}

void add_app(Shapes& out, json::object app, bool is_complete = true) {
  add_part(out, "health check", app, "healthChecks");
  add_part(out, "port definition", app, "portDefinitions");
  add_part(out, "network", app, "networks");
  add_part(out, "deployment", app, "deployments");
  if (const json::value* container = app.if_contains("container")) {
    add_part(out, "port mapping", container->as_object(), "portMappings");
    add_part(out, "image", container->as_object(), "docker");
  }
  for (const json::value& task : list(app, "tasks")) add_task(out, task.as_object());
  for (const char* key : {"container", "healthChecks", "portDefinitions"}) app.stable_erase(key);
  for (const std::string& key : optional_fields()) app.stable_erase(key);
  if (is_complete) out.add("app", app, {"deployments", "labels", "tasks", "networks"});
}

/// Adds the events whose `data:` line contains `text`. Accepts any line ending.
void add_events(Shapes& out, const std::string& stream, std::string_view text = "") {
  std::istringstream lines{stream};
  for (std::string line; std::getline(lines, line);) {
    if (!line.starts_with("data: ") || !line.contains(text)) continue;
    json::object event = normalize(json::parse(line.substr(6))).as_object();
    if (json::value* plan = event.if_contains("plan")) {
      plan->as_object().stable_erase("original");  // Marathon 1.8 omits these
      plan->as_object().stable_erase("target");
      if (plan->at("steps").as_array().empty()) continue;  // a group without apps
    }
    // Marathon 1.8's source shows that these can be null, but no recording has such an event.
    if (event.contains("agentId") && event.at("agentId").is_null()) continue;
    if (event.contains("healthy") && event.at("healthy").is_null()) continue;
    out.add(word(event, "eventType"), event, {"healthCheck", "appDefinition"});
  }
}

Shapes recorded_apps(const std::string& directory) {
  const auto read = [&](const char* file) {
    return normalize(json::parse(read_file(directory + file)));
  };
  Shapes out;
  add_app(out, read("/dcos-dcos-ui/apps-embed-tasks-1.8.json").at("apps").at(0).as_object());
  json::object shown = read("/mesosphere-dcos-docs-site/app-show.json").as_object();
  add_app(out, std::move(shown));
  // This recording is truncated, so only its nested objects are compared.
  add_app(
      out,
      read("/GalacticFog-gestalt-dcos/marathon-apps-response.json").at("apps").at(0).as_object(),
      false);
  const json::value http = read("/mesosphere-marathon/rest-examples/app-1.5.json");
  add_part(out, "health check", http.as_object(), "healthChecks");
  const json::value deployed =
      read("/dcos-dcos-ui/healthy-tasks-in-mesos-and-marathon-groups.json").at("apps").at(0);
  add_part(out, "deployment", deployed.as_object(), "deployments");
  out.add("info", read("/mesosphere-marathon/rest-examples/info-1.6.json").as_object(), {});
  out.add("info", read("/mesosphere-dcos-docs-site/about.json").as_object(), {});
  return out;
}

Shapes recorded_events(const std::string& directory) {
  Shapes out;
  add_events(out, read_file(directory + "/GalacticFog-gestalt-dcos/deploy-run-delete.sse"));
  // An older recording supplies these two events, because the newer one has no ports or checks.
  const std::string older =
      read_file(directory + "/mhausenblas-zdd-lab/rolling-upgrade-http-check.sse");
  add_events(out, older, "TASK_RUNNING");
  add_events(out, older, "add_health_check_event");
  // The documentation shows a `healthCheck` field, but Marathon's source does not write it.
  json::object removed =
      json::parse(read_file(directory +
                            "/mesosphere-marathon/event-bus/remove_health_check_event-1.5.json"))
          .as_object();
  removed.stable_erase("healthCheck");
  add_events(out, "data: " + json::serialize(removed));
  for (const char* type : {"failed_health_check_event", "health_status_changed_event",
                           "instance_health_changed_event", "unhealthy_instance_kill_event"}) {
    const std::string file =
        directory + "/mesosphere-marathon/event-bus/" + std::string{type} + "-1.5.json";
    add_events(out, "data: " + json::serialize(json::parse(read_file(file))));
  }
  return out;
}

constexpr const char* kApps = R"([
  {"id": "/web", "cmd": "x", "labels": {"a": "b"},
   "portDefinitions": [{"name": "http", "labels": {"VIP_0": "/web:80"}}],
   "healthChecks": [{"protocol": "HTTP", "path": "/health", "gracePeriodSeconds": 0,
                     "maxConsecutiveFailures": 1}, {"protocol": "TCP"}]},
  {"id": "/boxed", "container": {"type": "DOCKER", "docker": {"image": "nginx"},
     "portMappings": [{"containerPort": 80, "hostPort": 5432, "name": "sql",
                       "labels": {"VIP_0": "/sql:5432"}}]},
   "networks": [{"mode": "container/bridge"}],
   "healthChecks": [{"protocol": "MESOS_HTTP", "path": "/"}]}])";

/// Collects the responses and events of the emulator while tasks start, fail and are killed.
void emulate(Shapes& apps, Shapes& events) {
  MarathonDriver driver;
  std::string stream = event_stream_change(true, "10.66.0.1", driver.now) +
                       event_stream_change(false, "10.66.0.1", driver.now);
  const auto collect = [&] {
    for (const std::string& event : driver.marathon.take_events()) stream += event;
    const json::value response = normalize(json::parse(marathon_apps(driver.marathon, true)));
    for (const json::value& app : response.at("apps").as_array()) add_app(apps, app.as_object());
  };
  driver.add(kApps);
  const TaskRef web = driver.run("/web");
  const TaskRef boxed = driver.run("/boxed");
  collect();
  driver.update(boxed, MesosState::running, true);
  const auto check = [&](std::size_t number, std::optional<std::string> failure) {
    driver.advance(1);
    driver.marathon.record_result({.task = web, .check = number}, failure, driver.now);
    collect();
  };
  check(0, {});
  check(1, {});
  check(0, "503 Service Unavailable");
  check(0, "503 Service Unavailable");
  check(0, {});
  driver.update(web, MesosState::killing);
  driver.send("DELETE", "/v2/apps/web");
  driver.update(web, MesosState::killed);
  for (const std::string& event : driver.marathon.take_events()) stream += event;
  add_events(events, stream);
  apps.add("info",
           normalize(json::parse(marathon_info("F-0000", "10.66.0.250:8080", {}))).as_object(), {});
}

void check_shapes(const Shapes& real, const Shapes& emulated, std::size_t kinds) {
  CHECK(emulated.all().size() == kinds);
  for (const std::string& complaint : real.complaints(emulated)) {
    CHECK_MESSAGE(false, complaint);
  }
}

}  // namespace

TEST_CASE("the emulated Marathon matches the recordings of real servers field by field") {
  const char* fixtures = std::getenv("MUSTER_FIXTURES");
  if (fixtures == nullptr || !fs::exists(fs::path{fixtures} / "marathon")) {
    muster::testing::skip("MUSTER_FIXTURES is not set to a directory that contains marathon/");
    return;
  }
  const std::string directory = std::string{fixtures} + "/marathon";
  Shapes apps;
  Shapes events;
  emulate(apps, events);
  check_shapes(recorded_apps(directory), apps, 10);
  check_shapes(recorded_events(directory), events, 15);
}
