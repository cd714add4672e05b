#include "dev/cluster/overlay_networks.hpp"

#include <doctest/doctest.h>

#include "dev/apps/task_plan.hpp"

using namespace muster::dev;

TEST_CASE("overlay networks are created for container networks, up to the limit per node") {
  const auto apps = parse_apps(R"([
    {"id": "/host", "cmd": "x"},
    {"id": "/bridge", "cmd": "x", "networks": [{"mode": "container/bridge"}]},
    {"id": "/a", "cmd": "x", "networks": [{"mode": "container", "name": "dcos"}]},
    {"id": "/b", "cmd": "x", "networks": [{"mode": "container", "name": "dcos"}]},
    {"id": "/docker", "container": {"type": "DOCKER", "docker": {"image": "i"}},
     "networks": [{"mode": "container", "name": "one"}]},
    {"id": "/long", "cmd": "x", "networks": [{"mode": "container", "name": "longer-than-13"}]},
    {"id": "/dot", "cmd": "x", "networks": [{"mode": "container", "name": "a.b"}]},
    {"id": "/1", "cmd": "x", "networks": [{"mode": "container", "name": "one"}]},
    {"id": "/2", "cmd": "x", "networks": [{"mode": "container", "name": "two"}]},
    {"id": "/3", "cmd": "x", "networks": [{"mode": "container", "name": "three"}]},
    {"id": "/4", "cmd": "x", "networks": [{"mode": "container", "name": "four"}]}])");
  REQUIRE(apps.has_value());
  const std::vector<std::string> networks = overlay_networks(apps->apps);
  CHECK(networks == std::vector<std::string>{"dcos", "one", "two", "three"});
  std::string in;
  for (const App& app : apps->apps) in += runs_on_networks(app, networks) ? app.id : "";
  CHECK(in == "/a/b/docker/1/2/3");
  CHECK(network_sections({"dcos", "one"}, true) ==
        "[network.dcos]\nsubnet = \"9.0.0.0/16\"\nsubnet6 = \"fd09:0:0:0::/64\"\n"
        "[network.one]\nsubnet = \"9.1.0.0/16\"\nsubnet6 = \"fd09:0:0:1::/64\"\n");
  CHECK(network_sections({}, true).empty());
}

TEST_CASE("the CNI plugin's input and result are handled as in Mesos") {
  CHECK(cni_input("dcos", "/f", {{31000, 80, "tcp"}}) ==
        R"({"name":"dcos","type":"muster-cni","folder":"/f","args":{"org.apache.mesos":)"
        R"({"network_info":{"name":"dcos","port_mappings":[{"host_port":31000,)"
        R"("container_port":80,"protocol":"tcp"}]}}}})");
  const CniResult both = parse_cni_result(
      R"({"cniVersion":"0.1.0","ip4":{"ip":"9.0.1.2/32"},"ip6":{"ip":"fd09::2/128"},"dns":{}})");
  CHECK(both.v4 == "9.0.1.2");
  CHECK(both.v6 == "fd09::2/128");
  CHECK(both.error.empty());
  CHECK(parse_cni_result(R"({"code":11,"msg":"try again"})").error == "try again");
  CHECK(parse_cni_result("Segmentation fault").error.ends_with(": Segmentation fault"));
  const std::string without_address = R"({"cniVersion":"0.3.1","ips":[]})";
  CHECK(parse_cni_result(without_address).error.ends_with(without_address));
}

TEST_CASE("a task uses the address that the CNI plugin assigned") {
  const auto apps = parse_apps(R"({"id": "/c", "cmd": "x", "networks": [{"mode": "container",
    "name": "dcos"}], "container": {"portMappings": [{"containerPort": 80}]},
    "healthChecks": [{"protocol": "HTTP"}]})");
  REQUIRE(apps.has_value());
  const App& app = apps->apps.front();
  const Placement at{.node = 2, .host_ports = {std::nullopt}, .v4 = "9.0.2.2", .v6 = "fd09::2/128"};
  CHECK(own_address(at) == "9.0.2.2");
  CHECK(mesos_networks(app, at, true).front().addresses ==
        std::vector<std::string>{"9.0.2.2", "fd09::2/128"});
  CHECK(outer_target(app, app.checks.front(), at).address == "9.0.2.2");
  CHECK(own_address({.node = 2, .host_ports = {}}).empty());
  CHECK(own_address({.node = 2, .host_ports = {}, .container_host = 3}) == "10.67.2.3");
}
