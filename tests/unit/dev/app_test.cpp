#include "dev/apps/app.hpp"

#include <filesystem>
#include <fstream>
#include <iterator>
#include <string>

#include <doctest/doctest.h>

#include "tests/support/golden.hpp"
#include "tests/support/source_dir.hpp"

using namespace muster::dev;

TEST_CASE("what is wrong in an app definition is named with its place") {
  struct Row {
    std::string what;
    const char* json;
    const char* where;
  };
  const Row rows[] = {
      {"nothing", "", "line 1, column 1"},
      {"half a document", "{\"id\":\n \"/a\",", "line 2, column 7"},
      {"two documents", R"({"id":"/a","cmd":"x"} {})", "end of document"},
      {"a comma too many", "{\"id\":\"/a\",\n}", "line 2, column 1"},
      {"a comment", "// mine\n{}", "line 1, column 1"},
      {"no number", R"({"id":"/a","cpus":NaN})", "line 1, column 19"},
      {"a number", "7", "/"},
      {"no app", "[]", "/"},
      {"no id", R"({"cmd":"x"})", "/"},
      {"a list inside", R"([{"id":"/a","cmd":"x"},3])", "/1"},
      {"capital letters", R"({"id":"/Web","cmd":"x"})", "/id"},
      {"the root", R"({"id":"/","cmd":"x"})", "/id"},
      {"a dash last", R"({"id":"/a-","cmd":"x"})", "/id"},
      {"two dots", R"({"id":"/a..b","cmd":"x"})", "/id"},
      {"twice", R"([{"id":"/a","cmd":"x"},{"id":"a","cmd":"x"}])", "/"},
      {"both", R"({"id":"/a","cmd":"x","args":["y"]})", "/args"},
      {"a NUL", "{\"id\":\"/a\",\"cmd\":\"x\\u0000y\"}", "/cmd"},
      {"cmd a list", R"({"id":"/a","cmd":["x"]})", "/cmd"},
      {"a slip", R"({"id":"/a","cmd":"x","instance":2})", "/instance"},
      {"a slip in its letter case", R"({"id":"/a","cmd":"x","Instances":2})", "/Instances"},
      {"instances", R"({"id":"/a","cmd":"x","instances":-1})", "/instances"},
      {"instances half", R"({"id":"/a","cmd":"x","instances":1.5})", "/instances"},
      {"too many", R"({"id":"/a","cmd":"x","instances":1001})", "/instances"},
      {"cpus", R"({"id":"/a","cmd":"x","cpus":"1"})", "/cpus"},
      {"port range", R"({"id":"/a","cmd":"x","portDefinitions":[{},{"port":65536}]})",
       "/portDefinitions/1/port"},
      {"port text", R"({"id":"/a","cmd":"x","portDefinitions":[{"port":"http"}]})",
       "/portDefinitions/0/port"},
      {"protocol", R"({"id":"/a","cmd":"x","portDefinitions":[{"protocol":"sctp"}]})",
       "/portDefinitions/0/protocol"},
      {"protocol comma", R"({"id":"/a","cmd":"x","portDefinitions":[{"protocol":"tcp,"}]})",
       "/portDefinitions/0/protocol"},
      {"a label's value", R"({"id":"/a","cmd":"x","portDefinitions":[{"labels":{"VIP_0":80}}]})",
       "/portDefinitions/0/labels/VIP_0"},
      {"a label without one", R"({"id":"/a","cmd":"x","labels":{"k":null}})", "/labels"},
      {"a slash in a key", R"({"id":"/a","cmd":"x","labels":{"a/b":1}})", "/labels/a~1b"},
      {"two networks", R"({"id":"/a","cmd":"x","networks":[{"name":"a"},{"mode":"host"}]})",
       "/networks/1"},
      {"no network", R"({"id":"/a","container":{"docker":{"image":"i","network":"NONE"}}})",
       "/container/docker/network"},
      {"a mode", R"({"id":"/a","cmd":"x","networks":[{"mode":"bridge"}]})", "/networks/0/mode"},
      {"a container's type", R"({"id":"/a","cmd":"x","container":{"type":"LXC"}})",
       "/container/type"},
      {"a check's kind", R"({"id":"/a","cmd":"x","healthChecks":[{"protocol":"GRPC"}]})",
       "/healthChecks/0/protocol"},
      {"a check's port",
       R"({"id":"/a","cmd":"x","healthChecks":[{"protocol":"MESOS_TCP","portIndex":1}]})",
       "/healthChecks/0/portIndex"},
      {"a check without ports",
       R"({"id":"/a","cmd":"x","portDefinitions":[],"healthChecks":[{"protocol":"MESOS_TCP"}]})",
       "/healthChecks/0"},
      {"a command check", R"({"id":"/a","cmd":"x","healthChecks":[{"protocol":"COMMAND"}]})",
       "/healthChecks/0"},
      {"a check's path",
       R"({"id":"/a","cmd":"x","healthChecks":[{"protocol":"MESOS_HTTP","path":"a b"}]})",
       "/healthChecks/0/path"},
      {"two Mesos checks",
       R"({"id":"/a","cmd":"x","healthChecks":[{"protocol":"MESOS_TCP"},{"protocol":"MESOS_TCP"}]})",
       "/healthChecks/1"},
      {"a variable's name", R"({"id":"/a","cmd":"x","env":{"A=B":"c"}})", "/env/A=B"},
      {"a pod without an ID", R"({"id":"/g","apps":[],"pods":[{}]})", "/pods/0"},
      {"a pod without containers", R"({"id":"/p","containers":[]})", "/"},
      {"a deployment", R"([{"id":"5b","affectedApps":["/a"]}])", "/0"},
      {"a job", R"({"id":"/j","run":{"cmd":"x"}})", "/"},
      {"Marathon's refusal", R"({"message":"App '/a' does not exist"})", "/message"},
      {"a code page", "{\"id\":\"/a\",\n\"cmd\":\"Caf\xE9\"}", "encoding"},
      {"in a group", R"({"id":"/g","apps":[{"id":"a","cmd":"x","cpus":-1}]})", "/apps/0/cpus"},
  };
  std::string errors;
  for (const Row& row : rows) {
    CAPTURE(row.what);
    const auto result = parse_apps(row.json);
    REQUIRE(result.has_error());
    CHECK(result.error().where == row.where);
    errors += "[" + row.what + "] " + result.error().what + '\n';
  }
  muster::testing::check_golden("dev-app-errors", errors);
}

TEST_CASE("groups nested for ever end in an error") {
  std::string text;
  for (int i = 0; i < 500; ++i) text += "[";
  CHECK(parse_apps(text).has_error());
  for (int i = 0; i < 500; ++i) text += "]";
  CHECK(parse_apps(text).has_error());
}

TEST_CASE("a group gives its apps their full names") {
  const auto result = parse_apps(R"({"id": "/prod", "apps": [{"id": "web", "cmd": "x"},
    {"id": "/elsewhere", "cmd": "x"}],
    "groups": [{"id": "db", "apps": [{"id": "main", "args": ["x", "y"]}]}]})");
  REQUIRE(result.has_value());
  REQUIRE(result->apps.size() == 3);
  CHECK(result->apps[0].id == "/prod/web");
  CHECK(result->apps[1].id == "/elsewhere");
  CHECK(result->apps[2].id == "/prod/db/main");
  CHECK(result->apps[2].args == std::vector<std::string>{"x", "y"});
}

TEST_CASE("ports mean what they mean to Marathon") {
  const auto ports = [](const std::string& members) {
    const auto result = parse_apps(R"({"id": "/a", "cmd": "x")" + members + "}");
    REQUIRE_MESSAGE(result.has_value(), result.error().what);
    return result->apps[0].ports;
  };
  SUBCASE("none named: one, called default") {
    const auto all = ports("");
    REQUIRE(all.size() == 1);
    CHECK(all[0].name == "default");
  }
  SUBCASE("none wanted") {
    CHECK(ports(R"(, "portDefinitions": [])").empty());
  }
  SUBCASE("a number without requirePorts is a service port") {
    CHECK_FALSE(ports(R"(, "portDefinitions": [{"port": 10000}])")[0].fixed_host_port);
    CHECK(ports(R"(, "requirePorts": true, "ports": [8080])")[0].fixed_host_port == 8080);
  }
  SUBCASE("both protocols") {
    CHECK(ports(R"(, "portDefinitions": [{"protocol": "udp,tcp"}])")[0].protocols ==
          std::vector<std::string>{"udp", "tcp"});
  }
  SUBCASE("a bridge gives host ports, a container network does not") {
    const std::string mapping =
        R"("container": {"portMappings": [{"containerPort": 80}]}, "networks": [{"mode": ")";
    CHECK(ports(", " + mapping + R"(container/bridge"}])")[0].wants_host_port);
    CHECK_FALSE(ports(", " + mapping + R"(container"}])")[0].wants_host_port);
  }
  SUBCASE("Docker's own way to say it") {
    const auto all = ports(R"(, "container": {"type": "DOCKER", "docker": {"image": "i",
      "network": "BRIDGE", "portMappings": [{"containerPort": 80, "hostPort": 31999}]}})");
    CHECK(all[0].fixed_host_port == 31999);
    CHECK(all[0].container_port == 80);
  }
}

TEST_CASE("what has no effect here is said, not refused") {
  const auto result = parse_apps(R"({"id": "/a", "cmd": "x", "acceptedResourceRoles": ["public"],
    "constraints": [["hostname", "UNIQUE"]], "healthChecks": [{"protocol": "HTTP"}]})");
  REQUIRE(result.has_value());
  REQUIRE(result->notices.size() == 3);
  CHECK(result->notices[0].starts_with("/constraints: "));
  CHECK(result->notices[1].starts_with("/acceptedResourceRoles: "));
  CHECK(result->notices[2].starts_with("/healthChecks/0: "));
  CHECK_FALSE(result->apps[0].checks.at(0).by_mesos);
}

TEST_CASE("every example is a good definition") {
  unsigned examples = 0;
  for (const auto& entry : std::filesystem::directory_iterator{
           std::string{muster::testing::source_dir()} + "/examples"}) {
    if (entry.path().extension() != ".json") continue;
    CAPTURE(entry.path().string());
    ++examples;
    std::ifstream file{entry.path()};
    const auto result = parse_apps(std::string{std::istreambuf_iterator<char>{file}, {}});
    REQUIRE_MESSAGE(result.has_value(), result.error().where, ": ", result.error().what);
    // The check of one is Marathon's own, which is its point and worth a notice.
    CHECK(result->notices.size() == (entry.path().stem() == "shop" ? 1 : 0));
  }
  CHECK(examples >= 3);
}

TEST_CASE("task names are app ids from the leaf to the root") {
  CHECK(marathon_name("/web") == "web");
  CHECK(marathon_name("/a/b") == "b.a");
  CHECK(marathon_name("/a/b.c/d") == "d.b.c.a");
}
