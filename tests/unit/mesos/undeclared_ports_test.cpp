#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "mesos/core/task_info.hpp"

using namespace muster;
using namespace muster::mesos;

namespace {

const IpAddress kAgent = *IpAddress::parse("10.0.0.1");
const IpAddress kContainer = *IpAddress::parse("9.0.1.6");
using Texts = std::vector<std::string>;

Port port(unsigned number) {
  return *Port::from(number);
}

TaskInfo running(PortChoice choice) {
  TaskInfo info;
  info.state = TaskState::running;
  info.chosen_vips.push_back({std::move(choice), Protocol::tcp, "web:80"});
  return info;
}

struct Joined {
  Texts endpoints;  // with a star for a port that has a VIP
  Texts problem_kinds;
};

Joined join(const TaskInfo& info) {
  Problems problems;
  VipReader vips;
  Joined out;
  for (const TaskPort& one : make_ports(info, {kAgent}, "other", "web-1", &problems, vips)) {
    for (const Endpoint& endpoint : one.endpoints) {
      out.endpoints.push_back(to_string(endpoint) + (one.vips.empty() ? "" : "*"));
    }
  }
  for (const Problem& problem : problems.kept()) out.problem_kinds.push_back(problem.kind);
  return out;
}

}  // namespace

TEST_SUITE_BEGIN("mesos/core/undeclared_ports");

TEST_CASE("a port number selects the container's address only where other nodes can reach it") {
  struct Row {
    NetworkMode mode;
    std::string network;
    Texts endpoints;
  };
  const Row rows[] = {{NetworkMode::container, "dcos", {"9.0.1.6:8080*"}},
                      {NetworkMode::unknown, "dcos", {"9.0.1.6:8080*"}},
                      {NetworkMode::unknown, "mesos-bridge", {}},
                      {NetworkMode::bridge, "", {}}};
  for (const Row& row : rows) {
    CAPTURE(row.network);
    TaskInfo info = running({0, "8080"});
    info.network = row.mode;
    info.addresses = {{kContainer, row.network}};
    const Joined joined = join(info);
    CHECK(joined.endpoints == row.endpoints);
    CHECK(joined.problem_kinds == (row.endpoints.empty() ? Texts{"vip_label"} : Texts{}));
  }
}

TEST_CASE("a port number is not reported as missing before the task's network is known") {
  TaskInfo info = running({0, "8080"});
  CHECK(join(info).problem_kinds == Texts{"vip_label"});
  info.state = TaskState::staging;
  CHECK(join(info).problem_kinds.empty());
}

TEST_CASE("a port number selects an allocated port on the host network") {
  TaskInfo info = running({0, "8080"});
  info.host_ports = {port(8080), port(9090)};
  CHECK(join(info).endpoints == Texts{"10.0.0.1:8080*"});
}

TEST_CASE("an index among several undeclared ports is reported as ambiguous") {
  TaskInfo info = running({0, ""});
  info.host_ports = {port(31103)};
  CHECK(join(info).problem_kinds.empty());
  info.host_ports.push_back(port(31105));
  CHECK(join(info).problem_kinds == Texts{"vip_port_order"});
}

TEST_CASE("the ingress gets the ports in the resources, in their order") {
  TaskInfo info = running({0, "31103"});
  info.host_ports = {port(31105), port(31103)};
  info.edge_labels = Shared{Labels{{"HAPROXY_GROUP", "external"}}};
  CHECK(join(info).endpoints == Texts{"10.0.0.1:31105", "10.0.0.1:31103*"});
}
