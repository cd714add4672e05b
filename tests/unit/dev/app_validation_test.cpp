#include "dev/apps/app_validation.hpp"

#include <filesystem>
#include <fstream>
#include <iterator>

#include <boost/json/parse.hpp>
#include <doctest/doctest.h>

#include "dev/apps/app.hpp"
#include "tests/support/source_dir.hpp"
#include "tests/support/text_match.hpp"

namespace fs = std::filesystem;
namespace json = boost::json;
using namespace muster::dev;
using muster::testing::has_in_order;

namespace {

AppFile read(const std::string& text) {
  auto result = parse_apps(text);
  REQUIRE_MESSAGE(result.has_value(), result.error().where, ": ", result.error().what);
  return std::move(*result);
}

/// Returns the JSON blocks of a page that are objects with an app ID. They need not be valid.
std::vector<std::string> definitions_in(const fs::path& path) {
  constexpr std::string_view kStart = "```json\n";
  std::ifstream file{path};
  const std::string page{std::istreambuf_iterator<char>{file}, {}};
  std::vector<std::string> definitions;
  for (auto at = page.find(kStart); at != std::string::npos; at = page.find(kStart, at)) {
    at += kStart.size();
    std::string block = page.substr(at, page.find("```", at) - at);
    const bool is_object = block[block.find_first_not_of(' ')] == '{';
    if (is_object && block.contains(R"("id": "/)")) {
      definitions.push_back(std::move(block));
    }
  }
  return definitions;
}

std::string pod(const std::string& network, const std::string& endpoints) {
  return R"({"id": "/p", "networks": [)" + network + R"(], "containers": [{"name": "c",
    "resources": {"cpus": 1, "mem": 32}, "endpoints": [)" +
         endpoints + "]}]}";
}

}  // namespace

TEST_CASE("a rejection names the path that Marathon's rules name") {
  const auto app = [](const std::string& members) {
    return R"({"id": "/a", "cmd": "run", )" + members + "}";
  };
  const std::string host = R"({"mode": "host"})";
  const std::string overlay = R"({"name": "dcos"})";
  const std::pair<std::string, std::string> rows[] = {
      {"7", "/id"},
      {R"({"id": [], "networks": 1, "container": "x", "portDefinitions": [3]})", "/"},
      {app(R"("args": ["a"])"), "/"},
      {app(R"("networks": [{"name": "Blue"}])"), "/networks(0)/name"},
      {app(R"("networks": [{"mode": "host", "name": "a"}])"), "/networks"},
      {app(R"("networks": [{"mode": "container/bridge", "name": "a"}])"), "/networks"},
      {app(R"("networks": [{"name": "a"}], "ipAddress": {})"), "/"},
      {app(R"("ipAddress": {}, "ports": [0])"), "/"},
      {app(R"("ipAddress": {"discovery": {}}, "container": {"docker": {"image": "i"}})"),
       "/ipAddress"},
      {app(R"("ports": [80, 80])"), "/"},
      {app(R"("ports": [80], "portDefinitions": [{"port": 81}])"), "/"},
      {app(R"("portDefinitions": [{"port": 80}, {"port": 80}])"), "/portDefinitions"},
      {app(R"("container": {"docker": {"image": "i", "network": "BRIDGE",
              "portMappings": [{"name": "a"}, {"name": "a"}]}})"),
       "/container/portMappings"},
      {app(R"("networks": [{"name": "a"}, {"name": "b"}],
              "container": {"portMappings": [{"hostPort": 0}]})"),
       "/container/portMappings(0)"},
      {R"({"id": "/p", "containers": [{"name": "c"}]})", "/containers(0)/resources"},
      {pod(host, R"({"name": "a", "hostPort": 0, "containerPort": 80})"),
       "/containers(0)/endpoints(0)/containerPort"},
      {pod(host, R"({"name": "a", "hostPort": 0}, {"name": "a", "hostPort": 0})"), "/"},
      {pod(host, R"({"name": "a", "hostPort": 80}, {"name": "b", "hostPort": 80})"), "/"},
      {pod(overlay, R"({"name": "a", "containerPort": 80}, {"name": "b", "containerPort": 80})"),
       "/"},
      {R"({"id": "/g", "groups": [{"id": "h", "apps": [{"id": "/g/a", "cmd": "run"}]}]})",
       "/groups(0)/apps(0)/id"}};
  for (const auto& row : rows) {
    CAPTURE(row.first);
    const auto rejection = marathon_rejection(json::parse(row.first));
    REQUIRE(rejection.has_value());
    CHECK(rejection->status == 422);
    REQUIRE(rejection->violations.size() == 1);
    CHECK(rejection->violations[0].path == row.second);
  }
}

TEST_CASE("a file that Marathon would reject is loaded with a warning") {
  const AppFile file = read(R"([{"id": "/good", "cmd": "run"}, {"id": "/bare"},
    {"id": "/both", "cmd": "run", "portDefinitions": [{"protocol": "tcp,udp"}]}])");
  CHECK(file.apps.size() == 3);
  REQUIRE(file.warnings.size() == 2);
  CHECK(has_in_order(file.warnings[0], {"/1: ", "/bare", "'cmd'"}));
  CHECK(has_in_order(file.warnings[1], {"/2: ", "/both", "/portDefinitions(0)/protocol"}));
}

TEST_CASE("apps of other groups cause a warning, except in a response from Marathon") {
  CHECK(read(R"({"apps": [{"id": "/g/a", "cmd": "run"}]})").warnings.size() == 1);
  CHECK(read(R"({"apps": [{"id": "/g/a", "cmd": "run", "version": "2015"}]})").warnings.empty());
}

TEST_CASE("a pod's endpoint without a protocol causes a warning") {
  const AppFile file = read(pod(R"({"mode": "host"})", R"({"name": "a", "hostPort": 0},
    {"name": "b", "hostPort": 0, "protocol": ["http"]})"));
  REQUIRE(file.warnings.size() == 1);
  CHECK(has_in_order(file.warnings[0], {"/containers/0/endpoints/0: ", "protocol"}));
}

TEST_CASE("an unknown field is an error only if it looks like a typo") {
  CHECK(read(R"({"id": "/a", "cmd": "run", "maintainer": "me"})").notices.size() == 1);
  const std::string typo = R"({"id": "/a", "cmd": "run", "contianer": {}})";
  CHECK(parse_apps(typo).has_error());
  CHECK(parse_apps(typo, false, Typos::ignore).has_value());
}

TEST_CASE("invalid values in fields that earlier releases ignored do not prevent loading") {
  const AppFile app = read(R"({"id": "/a", "cmd": "run", "role": 1, "check": {"http": 2},
    "container": {"volumes": [{"persistent": {}}]}})");
  CHECK(app.apps[0].resident);
  CHECK_FALSE(app.apps[0].general_check);
  const AppFile file = read(R"({"id": "/p", "labels": {"a": 1}, "executorResources": [],
    "containers": [{"name": "a", "healthCheck": {"exec": {"command": {"shell": "true"}}}},
                   {"name": "b", "healthCheck": {}}]})");
  CHECK(file.apps[0].checks.size() == 1);
}

TEST_CASE("Marathon accepts every example file") {
  unsigned files = 0;
  for (const auto& entry :
       fs::recursive_directory_iterator{fs::path{muster::testing::source_dir()} / "examples"}) {
    if (entry.path().extension() != ".json") continue;
    ++files;
    std::ifstream file{entry.path()};
    for (const std::string& warning : read({std::istreambuf_iterator<char>{file}, {}}).warnings) {
      FAIL_CHECK(entry.path().string(), ": ", warning);
    }
  }
  CHECK(files >= 7);
}

TEST_CASE("Marathon accepts every complete definition in the manual") {
  const fs::path source{muster::testing::source_dir()};
  std::vector<fs::path> pages{source / "README.md"};
  for (const auto& entry : fs::recursive_directory_iterator{source / "docs"}) {
    if (entry.path().extension() == ".md") pages.push_back(entry.path());
  }
  unsigned definitions = 0;
  for (const fs::path& page : pages) {
    for (const std::string& definition : definitions_in(page)) {
      INFO(page.string(), ": ", definition);
      ++definitions;
      for (const std::string& warning : read(definition).warnings) FAIL_CHECK(warning);
    }
  }
  CHECK(definitions >= 7);
}
