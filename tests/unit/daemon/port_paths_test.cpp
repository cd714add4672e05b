#include "daemon/queries/port_paths.hpp"

#include <map>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "tests/unit/daemon/message_checks.hpp"

namespace muster::daemon {
namespace {

using Strings = std::vector<std::string>;

IpAddress node_ip(int node) {
  return *IpAddress::parse("10.0.0." + std::to_string(node));
}

Member node_member(int node) {
  Member member;
  member.endpoints = {{node_ip(node), *Port::from(61420)}};
  member.agent_endpoint = Endpoint{node_ip(node), *Port::from(5051)};
  return member;
}

Task backend_task(int node, const std::string& endpoint, const std::string& vip = "other",
                  Protocol protocol = Protocol::tcp) {
  const Endpoint at = *Endpoint::parse(endpoint);
  Task task;
  task.state = TaskState::running;
  task.agent_addresses = {node_ip(node)};
  task.addresses = {at.address};
  task.ports.push_back({.name = {},
                        .protocol = {},
                        .number = at.port,
                        .container_port = {},
                        .endpoints = {at},
                        .vips = {{VipName{vip}, *Port::from(80), protocol}}});
  return task;
}

Strings sampled_endpoints(const PortSample& sample) {
  Strings endpoints;
  for (const PortTarget& target : sample.targets()) endpoints.push_back(to_string(target.endpoint));
  return endpoints;
}

/// Evaluates the probes of one port of node 2, from node 1 and from node 2 itself.
PortFindings evaluate_probes(PortKind kind, std::optional<ProbeResult> remote, ProbeResult own) {
  PortTarget target{
      .endpoint = *Endpoint::parse("10.0.0.2:31000"), .kind = kind, .node = "10.0.0.2"};
  std::map<std::string, std::string> responses{
      {"10.0.0.1", encode_port_result(target, remote, "an error")}};
  target.is_own = target.is_vip_backend = true;
  responses["10.0.0.2"] = encode_port_result(target, own, "");
  return evaluate_port_results(responses);
}

TEST_CASE("a node probes both ends of each host's ports, a container and the tested VIP") {
  PortSample sample{node_member(1), {node_member(2)}, "web:80"};
  for (int port = 31000; port < 31010; ++port) {
    sample.add(backend_task(2, "10.0.0.2:" + std::to_string(port),
                            port == 31004 || port == 31005 ? "web" : "other"));
  }
  sample.add(backend_task(2, "9.0.2.2:80"));
  sample.add(backend_task(2, "9.0.2.3:80"));
  CHECK(sampled_endpoints(sample) ==
        Strings{"9.0.2.2:80", "10.0.0.2:31000", "10.0.0.2:31004", "10.0.0.2:31009"});
}

TEST_CASE("ports that no TCP client of a VIP needs are not probed") {
  Member down = node_member(3);
  down.status = MemberStatus::host_down;
  PortSample sample{node_member(1), {node_member(2), down}, ""};
  sample.add(backend_task(2, "10.0.0.2:31000", "echo", Protocol::udp));
  sample.add(backend_task(2, "[fd00::2]:31001"));
  sample.add(backend_task(3, "10.0.0.3:31000"));
  Task stopping = backend_task(2, "10.0.0.2:31002");
  stopping.state = TaskState::killing;
  sample.add(stopping);
  CHECK(sampled_endpoints(sample).empty());  // node 2 may be a master, which has no agent port
  Agent agent;
  agent.addresses = {node_ip(2)};
  sample.add(agent);
  CHECK(sampled_endpoints(sample) == Strings{"10.0.0.2:5051"});
}

TEST_CASE("a failed probe is a blocked path unless the task's end explains it") {
  struct Row {
    PortKind kind;
    ProbeResult remote;
    ProbeResult own;
    bool is_blocked;
  };
  using enum ProbeResult;
  for (const Row& row :
       {Row{PortKind::host, accepted, accepted, false},
        Row{PortKind::host, refused, accepted, true}, Row{PortKind::host, refused, refused, false},
        Row{PortKind::host, timed_out, refused, true},
        Row{PortKind::mapped, unreachable, accepted, true},
        Row{PortKind::mapped, timed_out, timed_out, false},
        Row{PortKind::container, timed_out, accepted, true},
        Row{PortKind::container, unreachable, unreachable, false},
        Row{PortKind::agent, refused, accepted, false},
        Row{PortKind::agent, timed_out, refused, true}}) {
    const PortFindings findings = evaluate_probes(row.kind, row.remote, row.own);
    REQUIRE(findings.blocked.size() == (row.is_blocked ? 1 : 0));
    const bool is_task = row.kind != PortKind::agent;
    CHECK(findings.without_task.contains("10.0.0.2") ==
          (!is_task || row.own != accepted || row.kind == PortKind::container));
    CHECK(findings.closed_vip_backend.empty() == (!is_task || row.own == accepted));
    if (row.is_blocked)
      testing::check_mentions(findings.blocked[0].remedy, {"10.0.0.1", "10.0.0.2"});
  }
}

TEST_CASE("a full accept queue explains only the timeouts at that port") {
  struct Row {
    PortKind kind;
    ProbeResult remote;
    const char* error;
    bool is_blocked;
  };
  using enum ProbeResult;
  for (const Row& row : {Row{PortKind::host, timed_out, kProbeTimedOut, false},
                         Row{PortKind::agent, timed_out, kProbeTimedOut, false},
                         Row{PortKind::host, unreachable, "No route to host", true},
                         Row{PortKind::host, refused, "Connection refused", true}}) {
    PortTarget target{
        .endpoint = *Endpoint::parse("10.0.0.2:31000"), .kind = row.kind, .node = "10.0.0.2"};
    const std::string remote = encode_port_result(target, row.remote, row.error);
    target.is_own = true;
    const std::string own = encode_port_result(target, accepted, "") + encode_busy_port(target);
    const PortFindings findings = evaluate_port_results({{"10.0.0.1", remote}, {"10.0.0.2", own}});
    const bool is_agent = row.kind == PortKind::agent;
    CHECK(findings.blocked.empty() != row.is_blocked);
    CHECK((is_agent ? findings.busy_agents : findings.busy_tasks).empty() == row.is_blocked);
    CHECK(findings.busy_vip_backend.empty());
    CHECK(findings.without_task.contains("10.0.0.2") == is_agent);
  }
}

TEST_CASE("a node also selects its own Mesos agent, whose accept queue may be full") {
  PortSample sample{node_member(1), {}, ""};
  Agent agent;
  agent.addresses = {node_ip(1)};
  sample.add(agent);
  CHECK(sampled_endpoints(sample) == Strings{"10.0.0.1:5051"});
}

TEST_CASE("a port probe that could not run is reported, but is no failure") {
  const PortFindings findings =
      evaluate_probes(PortKind::host, std::nullopt, ProbeResult::accepted);
  CHECK(findings.blocked.empty());
  CHECK(findings.incomplete.contains("10.0.0.1"));
}

TEST_CASE("a path must be blocked in both rounds, and is listed once for its pair of nodes") {
  const FailedCheck low{"10.0.0.1", "task", "10.0.0.2:31000", "timed out", "allow"};
  const FailedCheck high{"10.0.0.1", "task", "10.0.0.2:31009", "timed out", "allow"};
  CHECK(confirm_blocked_paths({low}, {high}).empty());
  CHECK(confirm_blocked_paths({low, high}, {low, high}).size() == 1);
}

}  // namespace
}  // namespace muster::daemon
