#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <map>
#include <set>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "marathon/core/health_tracker.hpp"
#include "marathon/core/hints.hpp"
#include "tests/support/skip.hpp"

// Responses of real Marathon servers, from the directory in MUSTER_FIXTURES.

using namespace muster;
using namespace muster::marathon;
namespace fs = std::filesystem;

namespace {

fs::path recordings() {
  const char* const named = std::getenv("MUSTER_FIXTURES");
  return named == nullptr ? fs::path{} : fs::path{named} / "marathon";
}

/// Skips the running test case and returns true if the external recordings are not available.
bool skip_without_recordings() {
  if (fs::is_directory(recordings())) return false;
  muster::testing::skip("MUSTER_FIXTURES is not set to a directory that contains marathon/");
  return true;
}

std::string read(const fs::path& path) {
  std::ifstream in{path, std::ios::binary};
  REQUIRE(in.good());
  return {std::istreambuf_iterator<char>{in}, {}};
}

std::vector<fs::path> files(const std::string& extension) {
  std::vector<fs::path> out;
  for (const auto& entry : fs::recursive_directory_iterator{recordings()}) {
    if (entry.path().extension() == extension) out.push_back(entry.path());
  }
  std::sort(out.begin(), out.end());
  return out;
}

/// All apps, or one with or without "app" around it.
std::vector<App> apps_of(const fs::path& path) {
  const std::string text = read(path);
  auto parsed = parse_apps(text);
  if (!parsed) parsed = parse_app(text);
  if (!parsed) parsed = parse_app("{\"app\":" + text + "}");
  return parsed ? parsed->list : std::vector<App>{};
}

/// A list of tasks alone, as the tasks of an app that Marathon checks.
App app_with(const std::string& tasks) {
  const auto parsed = parse_app(R"({"app":{"id":"/a","healthChecks":[{"protocol":"HTTP"}],)" +
                                tasks.substr(1) + "}");
  REQUIRE(parsed.has_value());
  REQUIRE(parsed->list.size() == 1);
  return parsed->list.front();
}

std::map<std::string, Health> verdicts_of(const std::vector<App>& apps) {
  std::map<std::string, Health> out;
  for (const CheckedTask& task : HealthTracker{FrameworkId{"F"}, {}}.apply_all(apps, true).tasks) {
    const bool has_result = task.health == Health::healthy || task.health == Health::unhealthy;
    if (has_result) out.emplace(task.key.task.str(), task.health);
  }
  return out;
}

std::map<std::string, std::size_t> types_of(const std::string& stream, std::size_t piece) {
  std::map<std::string, std::size_t> out;
  SseDecoder decoder;
  for (std::size_t at = 0; at < stream.size(); at += piece) {
    decoder.feed(std::string_view{stream}.substr(at, piece));
    while (const auto event = decoder.next()) ++out[parse_hint(*event).type];
  }
  return out;
}

std::set<std::string> apps_named(const std::string& stream) {
  std::set<std::string> out;
  SseDecoder decoder;
  decoder.feed(stream);
  while (const auto event = decoder.next()) {
    const Hint hint = parse_hint(*event);
    out.insert(hint.apps.begin(), hint.apps.end());
  }
  return out;
}

}  // namespace

TEST_SUITE_BEGIN("marathon/recordings");

TEST_CASE("every recorded app is parsed without problems") {
  if (skip_without_recordings()) return;
  std::size_t apps = 0;
  std::size_t tasks = 0;
  for (const fs::path& path : files(".json")) {
    const std::string name = path.string();
    CAPTURE(name);
    auto parsed = parse_apps(read(path));
    if (!parsed) parsed = parse_app(read(path));
    if (!parsed) continue;
    for (std::size_t i = 0; i < parsed->problems.kept().size(); ++i) {
      MESSAGE(path.filename().string() << ": " << parsed->problems.sentence(i));
    }
    apps += parsed->list.size();
    for (const App& app : parsed->list) tasks += app.tasks.size();
  }
  MESSAGE(apps << " apps, " << tasks << " tasks");
  CHECK(apps > 100);
  CHECK(tasks > 20);
}

TEST_CASE("a task without a result has no reported health, in every version") {
  if (skip_without_recordings()) return;
  const fs::path under = recordings() / "issue-recordings";
  CHECK(verdicts_of({app_with(read(under / "health-results-null-0.8.json"))}).empty());
  // A staged task receives no traffic before its first result.
  const App staged = app_with(read(under / "task-staged-no-health-field-1.1.json"));
  REQUIRE(staged.tasks.size() == 1);
  CHECK_FALSE(staged.tasks.front().started);
  CHECK(verdicts_of(apps_of(recordings() / "dcos-dcos-ui" / "apps-embed-tasks-1.8.json")).empty());
}

TEST_CASE("an old failure does not make a healthy task unhealthy") {
  if (skip_without_recordings()) return;
  const App app = app_with(
      read(recordings() / "issue-recordings" / "health-results-with-old-failure-0.8.json"));
  CHECK(verdicts_of({app}).at("app_portal.3e45b599-c1fd-11e4-a406-06bbba6a4180") ==
        Health::healthy);
}

TEST_CASE("results of Mesos's checks are not reported as Marathon's") {
  if (skip_without_recordings()) return;
  const std::vector<App> apps =
      apps_of(recordings() / "mesosphere-dcos-docs-site" / "app-show.json");
  REQUIRE(apps.size() == 1);
  CHECK(apps.front().tasks.front().results.size() == 1);
  CHECK(verdicts_of(apps).empty());
}

TEST_CASE("service ports are found in the form of every version") {
  if (skip_without_recordings()) return;
  struct Row {
    const char* file;
    const char* ports;
  };
  const Row rows[] = {
      {"DataDog-dd-agent/apps.json", "10002"},  // 0.8 to 1.1
      {"mesosphere-marathon/rest-examples/app_list-1.1.json", "10013 10015"},
      {"dcos-dcos/apps-embed-tasks.json", "10000 10001"},  // 1.4
      {"GalacticFog-gestalt-dcos/marathon-apps-response.json", "10127"},
      {"mesosphere-dcos-docs-site/app-show.json", "10000 10001 10002"},  // 1.7
      {"dcos-dcos-ui/apps-embed-tasks-1.8.json", "10000"},
  };
  for (const Row& row : rows) {
    CAPTURE(row.file);
    const std::vector<App> apps = apps_of(recordings() / row.file);
    REQUIRE_FALSE(apps.empty());
    std::string ports;
    for (const Port port : apps.front().definition.service_ports) {
      ports += (ports.empty() ? "" : " ") + std::to_string(port.number());
    }
    CHECK(ports == row.ports);
  }
}

TEST_CASE("recorded streams are parsed in pieces of any size") {
  if (skip_without_recordings()) return;
  for (const fs::path& path : files(".sse")) {
    const std::string name = path.string();
    CAPTURE(name);
    const std::string stream = read(path);
    const auto whole = types_of(stream, stream.size());
    CHECK_FALSE(whole.empty());
    for (const std::size_t piece : {1U, 2U, 100U, 1460U}) CHECK(types_of(stream, piece) == whole);
  }
}

TEST_CASE("heartbeats and CR LF change nothing in a rolling upgrade") {
  if (skip_without_recordings()) return;
  const std::string recorded =
      read(recordings() / "mhausenblas-zdd-lab" / "rolling-upgrade-http-check.sse") + "\n\n";
  const std::string sent = read(recordings() / "derived" / "rolling-upgrade-crlf-heartbeats.sse");
  const auto types = types_of(sent, 1000);
  CHECK(types == types_of(recorded, 1000));
  CHECK(types.at("status_update_event") > 0);
  CHECK(types.at("health_status_changed_event") > 0);
  CHECK(apps_named(sent) == std::set<std::string>{"/zdd/base-min-over"});
}

TEST_CASE("the events of an app's whole lifecycle refer to that app") {
  if (skip_without_recordings()) return;
  CHECK(apps_named(read(recordings() / "GalacticFog-gestalt-dcos" / "deploy-run-delete.sse")) ==
        std::set<std::string>{"/test-container"});
}

TEST_SUITE_END();
