#include <cstdlib>
#include <filesystem>
#include <sstream>

#include <boost/json/serialize.hpp>
#include <doctest/doctest.h>

#include "dev/marathon/marathon_json.hpp"
#include "tests/support/skip.hpp"
#include "tests/unit/dev/marathon_life.hpp"
#include "tests/unit/dev/shape.hpp"

// Holds the emulated Marathon to what real ones of the versions around its own said: the names and
// types of every field. Nothing here is shared with the parser that reads both.

namespace fs = std::filesystem;
using namespace muster::dev;
using namespace muster::testing;

namespace {

/// Names and types only: some recordings went through tools that sort keys, and whether a number
/// has a point is its value's affair.
json::value plain(const json::value& value) {
  if (value.is_double()) return 0;
  if (value.is_array()) {
    json::array out;
    for (const json::value& item : value.get_array()) out.push_back(plain(item));
    return out;
  }
  if (!value.is_object()) return value;
  std::map<std::string, json::value> sorted;
  for (const auto& member : value.get_object()) {
    sorted.emplace(member.key(), plain(member.value()));
  }
  json::object out;
  for (const auto& [key, member] : sorted) out[key] = member;
  return out;
}

/// What an app's definition, the agents' flags or a later Marathon add.
const std::set<std::string>& absent_here() {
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
    // Of failures alone there is no recording of these versions.
    if (result.at("alive").as_bool()) out.add("result", result.as_object(), {});
  }
  for (const std::string& key : absent_here()) task.stable_erase(key);
  out.add("task " + word(task, "state"), task, {"healthCheckResults", "servicePorts"});
}

void add_app(Shapes& out, json::object app, bool whole = true) {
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
  for (const std::string& key : absent_here()) app.stable_erase(key);
  if (whole) out.add("app", app, {"deployments", "labels", "tasks", "networks"});
}

/// `data:` lines, whatever ends them; those that hold `text`.
void add_events(Shapes& out, const std::string& stream, std::string_view text = "") {
  std::istringstream lines{stream};
  for (std::string line; std::getline(lines, line);) {
    if (!line.starts_with("data: ") || line.find(text) == std::string::npos) continue;
    json::object event = plain(json::parse(line.substr(6))).as_object();
    if (json::value* plan = event.if_contains("plan")) {
      plan->as_object().stable_erase("original");  // heavy plans, gone in 1.8
      plan->as_object().stable_erase("target");
      if (plan->at("steps").as_array().empty()) continue;  // a group without apps
    }
    // By their source these may be null in 1.8: no agent yet, no verdict yet.
    if (event.contains("agentId") && event.at("agentId").is_null()) continue;
    if (event.contains("healthy") && event.at("healthy").is_null()) continue;
    out.add(word(event, "eventType"), event, {"healthCheck", "appDefinition"});
  }
}

Shapes recorded_apps(const std::string& folder) {
  const auto read = [&](const char* file) { return plain(json::parse(read_file(folder + file))); };
  Shapes out;
  add_app(out, read("/dcos-dcos-ui/apps-embed-tasks-1.8.json").at("apps").at(0).as_object());
  json::object shown = read("/mesosphere-dcos-docs-site/app-show.json").as_object();
  add_app(out, std::move(shown));
  // Cut by their collector, but for the parts.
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

Shapes recorded_events(const std::string& folder) {
  Shapes out;
  add_events(out, read_file(folder + "/GalacticFog-gestalt-dcos/deploy-run-delete.sse"));
  // Older, and the same in these; the newer ones have no port, and no check.
  const std::string older =
      read_file(folder + "/mhausenblas-zdd-lab/rolling-upgrade-http-check.sse");
  add_events(out, older, "TASK_RUNNING");
  add_events(out, older, "add_health_check_event");
  // Documented with a check, which its source does not write.
  json::object removed =
      json::parse(
          read_file(folder + "/mesosphere-marathon/event-bus/remove_health_check_event-1.5.json"))
          .as_object();
  removed.stable_erase("healthCheck");
  add_events(out, "data: " + json::serialize(removed));
  for (const char* type : {"failed_health_check_event", "health_status_changed_event",
                           "instance_health_changed_event", "unhealthy_instance_kill_event"}) {
    const std::string file =
        folder + "/mesosphere-marathon/event-bus/" + std::string{type} + "-1.5.json";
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

/// Both kinds of answers, and every event, while its tasks live, fail and are killed.
void emulate(Shapes& apps, Shapes& events) {
  MarathonLife life;
  std::string stream = event_stream_change(true, "10.66.0.1", life.now) +
                       event_stream_change(false, "10.66.0.1", life.now);
  const auto look = [&] {
    for (const std::string& event : life.marathon.take_events()) stream += event;
    const json::value answer = plain(json::parse(marathon_apps(life.marathon, true)));
    for (const json::value& app : answer.at("apps").as_array()) add_app(apps, app.as_object());
  };
  life.add(kApps);
  const std::string web = life.run("/web", 1);
  const std::string boxed = life.run("/boxed", 1, "5a8baa1c-e5f3-41f1-a6b8-02fc00000002");
  look();
  life.update(boxed, MesosState::running, true);
  const auto check = [&](std::size_t number, std::optional<std::string> failure) {
    life.pass(1);
    life.marathon.result({.app_id = "/web", .task_id = web, .check = number}, failure, life.now);
    look();
  };
  check(0, {});
  check(1, {});
  check(0, "503 Service Unavailable");
  check(0, "503 Service Unavailable");
  check(0, {});
  life.update(web, MesosState::killing);
  life.update(web, MesosState::killed);
  life.marathon.remove("/web", life.now);
  life.marathon.expunge(web, life.now);
  for (const std::string& event : life.marathon.take_events()) stream += event;
  add_events(events, stream);
  apps.add("info", plain(json::parse(marathon_info("F-0000", "10.66.0.250:8080"))).as_object(), {});
}

void check_shapes(const Shapes& real, const Shapes& ours, std::size_t kinds) {
  CHECK(ours.all().size() == kinds);
  for (const std::string& complaint : real.complaints(ours)) {
    CHECK_MESSAGE(false, complaint);
  }
}

}  // namespace

TEST_CASE("the emulated Marathon says what real ones said, field by field") {
  const char* fixtures = std::getenv("MUSTER_FIXTURES");
  if (fixtures == nullptr || !fs::exists(fs::path{fixtures} / "marathon")) {
    muster::testing::skip("MUSTER_FIXTURES is not set to a directory that contains marathon/");
    return;
  }
  const std::string folder = std::string{fixtures} + "/marathon";
  Shapes apps;
  Shapes events;
  emulate(apps, events);
  check_shapes(recorded_apps(folder), apps, 10);
  check_shapes(recorded_events(folder), events, 15);
}
