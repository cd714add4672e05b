// Compares the emulator with the definitions that were sent to a real Marathon: the verdict, the
// normalized definition, and the tasks and executors in Mesos.

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <map>
#include <regex>
#include <set>

#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>
#include <doctest/doctest.h>

#include "dev/apps/app_validation.hpp"
#include "dev/apps/task_group.hpp"
#include "dev/cluster/overlay_networks.hpp"
#include "dev/json_writer.hpp"
#include "tests/support/histories.hpp"
#include "tests/support/source_dir.hpp"
#include "tests/unit/dev/life.hpp"
#include "tests/unit/dev/marathon_driver.hpp"

namespace json = boost::json;
using namespace muster::dev;
using namespace muster::testing;

namespace {

struct KnownDifference {
  std::string name;  // begins a line of dev/README.md
  std::string path;  // a regular expression for the paths that differ
  std::set<std::string> definitions;
};

const std::vector<KnownDifference>& known_differences() {
  static const std::vector<KnownDifference> differences{
      {"Bridge IPv6",
       R"(task .*\.container_status\.network_infos\.0\.ip_addresses\.1\..*)",
       {"example-containers", "mesos-bridge", "pod-bridge"}},
      {"Starting pods",
       R"(task .*\.statuses\.0\.container_status\.network_infos\..*)",
       {"pod-host", "pod-overlay", "pod-task-labels"}}};
  return differences;
}

/// The leaves of JSON documents, by path.
using Facts = std::map<std::string, std::string>;

/// Replaces what depends on the cluster or on chance with its kind.
std::string mask(std::string text) {
  static const std::vector<std::pair<std::regex, std::string>> patterns{
      {std::regex{"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}(-S[0-9]+)?"}, "UUID"},
      {std::regex{R"(^10\.(66|77)\.0\.[0-9]+$)"}, "agent address"},
      {std::regex{R"(^(10\.67|172\.17|172\.31)\.[0-9.]+$)"}, "bridge address"},
      {std::regex{R"(^9\.0\.[0-9.]+$)"}, "overlay address"}};
  constexpr std::size_t kShortestMatch = 7;
  if (text.size() < kShortestMatch) return text;
  for (const auto& [pattern, kind] : patterns) text = std::regex_replace(text, pattern, kind);
  return text;
}

/// For these members, only the presence is compared.
bool varies(std::string_view key) {
  return key == "timestamp" || key == "uuid" || key == "status_update_uuid" ||
         key == "executor_pid" || key == "version" || key == "versionInfo";
}

void add_facts(Facts& facts, const std::string& path, const json::value& value) {
  if (value.is_object() && !value.get_object().empty()) {
    for (const auto& member : value.get_object()) {
      const std::string child = path + '.' + std::string{member.key()};
      if (member.key() == "data") continue;  // the output of `docker inspect` was not recorded
      add_facts(facts, child, varies(member.key()) ? json::value{"present"} : member.value());
    }
  } else if (value.is_array() && !value.get_array().empty()) {
    for (std::size_t i = 0; i < value.get_array().size(); ++i) {
      add_facts(facts, path + '.' + std::to_string(i), value.get_array()[i]);
    }
  } else if (value.is_string()) {
    facts[path] = mask(std::string{value.get_string()});
  } else {
    facts[path] =
        value.is_number() ? json_number(value.to_number<double>()) : json::serialize(value);
  }
}

/// Returns both values for each path at which they differ.
Facts differences(Facts real, Facts emulated) {
  for (const auto& [path, value] : real) emulated.try_emplace(path, "absent");
  Facts out;
  for (const auto& [path, value] : emulated) {
    const std::string& recorded = real.try_emplace(path, "absent").first->second;
    if (recorded != value) out[path] = "recorded: " + recorded + ", emulated: " + value;
  }
  return out;
}

std::string text(const json::value& value, std::string_view pointer) {
  return std::string{value.at_pointer(pointer).as_string()};
}

// ---- Verdicts -----------------------------------------------------------------------------------

constexpr int kCreated = 201;

/// Marathon lists the details in an arbitrary order.
void add_verdict(Facts& facts, const std::string& path, std::int64_t status, json::value body) {
  facts[path + ".status"] = std::to_string(status);
  if (json::value* details = body.as_object().if_contains("details")) {
    std::ranges::sort(details->as_array(), {},
                      [](const json::value& detail) { return text(detail, "/path"); });
  }
  add_facts(facts, path, body);
}

void add_verdicts(Facts& real, Facts& emulated, const std::string& path, const json::value& sent,
                  const json::value& response) {
  const json::value* body = response.as_object().if_contains("body");
  add_verdict(real, path, response.at("status").as_int64(),
              body == nullptr ? json::object{} : *body);
  const std::string url = text(response, "/url");
  if (url != "/v2/groups") {
    const ApiResponse own = MarathonDriver{}.send("POST", url, json::serialize(sent));
    add_verdict(emulated, path, own.status,
                own.status == kCreated ? json::object{} : json::parse(own.body));
  } else if (const auto rejection = marathon_rejection(sent)) {
    add_verdict(emulated, path, rejection->status, json::parse(rejection_json(*rejection)));
  } else {
    add_verdict(emulated, path, kCreated, json::object{});
  }
}

// ---- Normalized definitions ---------------------------------------------------------------------

/// Adds an app or a pod without its state. A service port that `sent` lacks depends on the other
/// apps.
void add_app(Facts& facts, json::object app, const std::string& sent) {
  for (const char* key : {"tasks", "tasksStaged", "tasksRunning", "tasksHealthy", "tasksUnhealthy",
                          "deployments", "readinessCheckResults"}) {
    app.erase(key);
  }
  Facts own;
  add_facts(own, "app " + text(app, "/id"), app);
  for (auto& [path, value] : own) {
    const bool is_service_port = path.ends_with(".servicePort") ||
                                 (path.ends_with(".port") && path.contains(".portDefinitions."));
    const int port = is_service_port ? std::stoi(value) : 0;
    if (port >= 10000 && !sent.contains(std::to_string(port))) value = "assigned";
  }
  facts.merge(own);
}

// ---- Tasks --------------------------------------------------------------------------------------

/// Returns the lowest port that the agent offered to these tasks.
std::uint16_t first_offered_port(const json::array& tasks) {
  static const std::regex port{R"re("(?:begin|number|host_port)":(31[0-9]{3}))re"};
  const std::string all = json::serialize(tasks);
  int lowest = PortPool::kLast;
  for (std::sregex_iterator it{all.begin(), all.end(), port}; it != std::sregex_iterator{}; ++it) {
    lowest = std::min(lowest, std::stoi((*it)[1]));
  }
  return static_cast<std::uint16_t>(lowest);
}

/// Runs one instance, with host ports from `first_port` upward, until its Mesos checks have passed.
/// Returns the member `get_state` of the master's response.
json::value run_instance(const App& app, std::uint16_t first_port) {
  Life life;
  for (std::uint16_t port = PortPool::kFirst; port < first_port; ++port) life.pool.reserve(port);
  Placement at{.node = 1, .host_ports = take_ports(app, life.pool).value()};
  if (runs_on_networks(app, overlay_networks({app}))) {
    at.v4 = "9.0.1.2";
  } else if (app.network != NetworkMode::host) {
    at.container_host = 2;
  }
  const std::string uuid = "4a8baa1c-e5f3-41f1-a6b8-02fc00000001";
  const std::string id = first_task_id(app, task_id(app.id, uuid, 1), 1, uuid);
  for (MesosTask& task : instance_tasks(app, at, 1, id, life.agent)) {
    life.master.add_task(std::move(task));
  }
  const auto update = [&](MesosStatus status, std::size_t check) {
    status.container_id = uuid;
    status.networks = mesos_networks(app, at, status.state == MesosState::running);
    status.executor_pid = 4711;
    for (TaskUpdate& one : instance_updates(app, id, status, check)) {
      life.master.update_task(one.task_id, std::move(one.status));
    }
  };
  update({.state = MesosState::starting}, 0);
  update({.state = MesosState::running}, 0);
  for (const std::size_t check : mesos_checks(app)) {
    update({.state = MesosState::running,
            .reason = StatusReason::health_check_updated,
            .healthy = true},
           check);
  }
  return json::parse(v1_get_state(life.master)).at("get_state");
}

/// Returns the recorded tasks of the app's first instance.
json::array first_instance(const App& app, const json::array& tasks) {
  const std::string any_id = task_id(app.id, "", 1);
  std::string prefix = any_id.substr(0, any_id.rfind("._app."));
  json::array out;
  for (const json::value& task : tasks) {
    const std::string id = text(task, "/task_id/value");
    if (!id.starts_with(prefix)) continue;
    prefix = id.substr(0, id.rfind('.', id.rfind('.') - 1));
    out.push_back(task);
  }
  return out;
}

void add_tasks(Facts& facts, const json::array& tasks) {
  for (const json::value& task : tasks) add_facts(facts, "task " + text(task, "/name"), task);
}

// ---- One recording ------------------------------------------------------------------------------

/// The recorded Marathon had the default role "db".
json::value with_default_role(json::value definition) {
  if (json::value* apps = definition.as_object().if_contains("apps")) {
    for (json::value& app : apps->as_array()) app = with_default_role(app);
  } else {
    definition.as_object().emplace("role", "db");
  }
  return definition;
}

void add_deployment(Facts& real, Facts& emulated, const json::value& recording) {
  const std::string sent = json::serialize(with_default_role(recording.at("sent")));
  const auto file = parse_apps(sent);
  REQUIRE_MESSAGE(file.has_value(), file.error().what);
  for (const json::value& definition : recording.at("normalized").as_array()) {
    add_app(real, definition.as_object(), sent);
  }
  MarathonDriver driver;
  driver.add(sent);
  const json::value apps = json::parse(driver.send("GET", "/v2/apps").body).at("apps");
  const json::value pods = json::parse(driver.send("GET", "/v2/pods").body);
  for (const json::value& app : apps.as_array()) add_app(emulated, app.as_object(), sent);
  for (const json::value& pod : pods.as_array()) add_app(emulated, pod.as_object(), sent);
  for (const App& app : file->apps) {
    const json::array tasks = first_instance(app, recording.at("tasks").as_array());
    const json::value state = run_instance(app, first_offered_port(tasks));
    if (tasks.empty()) {
      emulated["launch"] = "launched";
      continue;
    }
    add_tasks(real, tasks);
    add_tasks(emulated, state.at_pointer("/get_tasks/tasks").as_array());
  }
}

Facts differences_from(const json::value& recording) {
  Facts real;
  Facts emulated;
  const json::object& parts = recording.as_object();
  add_verdicts(real, emulated, "verdict", parts.at("sent"), parts.at("marathon"));
  if (parts.contains("printed")) {
    add_verdicts(real, emulated, "printed verdict", parts.at("printed"),
                 parts.at("printed_result"));
  }
  if (parts.contains("normalized")) add_deployment(real, emulated, recording);
  return differences(std::move(real), std::move(emulated));
}

// ---- Round trips --------------------------------------------------------------------------------

/// Reads each app and pod of a file from the API, sends it back, and expects no new version.
void check_round_trips(const std::string& definitions) {
  const auto file = parse_apps(definitions);
  REQUIRE(file.has_value());
  for (const App& app : file->apps) {
    CAPTURE(app.id);
    MarathonDriver driver;
    const std::string version = driver.marathon.put(app, {.now = driver.now})->version;
    driver.marathon.store(driver.now);
    const bool is_pod = !app.containers.empty();
    const std::string url = (is_pod ? "/v2/pods" : "/v2/apps") + app.id;
    const json::value response = json::parse(driver.send("GET", url).body);
    json::object definition = (is_pod ? response : response.at("app")).as_object();
    definition.erase("version");
    for (const char* query : {"", "?partialUpdate=false"}) {
      if (const auto& deployment = driver.marathon.find_app(app.id)->deployment) {
        driver.marathon.stop_deployment(std::string{deployment->id}, driver.now);
      }
      const ApiResponse update = driver.send("PUT", url + query, json::serialize(definition));
      CHECK_MESSAGE(update.status == 200, update.body);
    }
    CHECK(driver.marathon.find_app(app.id)->app().version == version);
  }
}

}  // namespace

TEST_CASE("sending back a recorded definition deploys nothing") {
  for (const json::value& recording : read_marathon_recording("definitions")) {
    if (!recording.as_object().contains("normalized")) continue;
    CAPTURE(text(recording, "/name"));
    check_round_trips(json::serialize(recording.at("sent")));
  }
}

TEST_CASE("sending back an example's definition deploys nothing") {
  const std::filesystem::path examples = std::filesystem::path{source_dir()} / "examples";
  for (const auto& entry : std::filesystem::directory_iterator{examples}) {
    if (entry.path().extension() != ".json") continue;
    std::ifstream file{entry.path()};
    check_round_trips({std::istreambuf_iterator<char>{file}, {}});
  }
}

TEST_CASE("the emulator treats each recorded definition as Marathon did") {
  const std::vector<json::value> recordings = read_marathon_recording("definitions");
  REQUIRE(recordings.size() == 68);
  std::map<std::string, std::set<std::string>> seen;
  for (const json::value& recording : recordings) {
    const std::string name = text(recording, "/name");
    CAPTURE(name);
    for (const auto& difference : differences_from(recording)) {
      const auto known =
          std::ranges::find_if(known_differences(), [&](const KnownDifference& entry) {
            return entry.definitions.contains(name) &&
                   std::regex_match(difference.first, std::regex{entry.path});
          });
      if (known == known_differences().end()) {
        FAIL_CHECK(difference.first, ": ", difference.second);
      } else {
        seen[known->name].insert(name);
      }
    }
  }
  for (const KnownDifference& known : known_differences()) {
    for (const std::string& name : known.definitions) {
      CHECK_MESSAGE(seen[known.name].contains(name), name, " no longer has the difference ",
                    known.name);
    }
  }
}

TEST_CASE("the README lists each known difference from the recorded definitions") {
  std::ifstream file{std::string{source_dir()} + "/dev/README.md"};
  const std::string readme{std::istreambuf_iterator<char>{file}, {}};
  for (const KnownDifference& known : known_differences()) {
    CHECK_MESSAGE(readme.contains("\n- **" + known.name + ":**"), known.name);
  }
}

TEST_CASE("a pod's executor matches the recorded one") {
  json::value definition;
  json::value executor;
  for (const json::value& line : read_history("pod-upgrade")) {
    if (line.at("kind") == "action" && definition.is_null()) definition = line.at("request");
    if (line.at("kind") == "mesos_event" && line.at_pointer("/data/type") == "SUBSCRIBED") {
      executor = line.at_pointer("/data/subscribed/get_state/get_executors/executors/0");
    }
  }
  const App pod = parse_apps(json::serialize(definition))->apps.at(0);
  const json::value state = run_instance(pod, first_offered_port(json::array{executor}));
  Facts real;
  Facts emulated;
  add_facts(real, "executors.0", executor);
  add_facts(emulated, "executors", state.at_pointer("/get_executors/executors"));
  for (const auto& difference : differences(real, emulated)) {
    FAIL_CHECK(difference.first, ": ", difference.second);
  }
}
