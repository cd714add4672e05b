#include <string>

#include <doctest/doctest.h>

#include "base/policy_labels.hpp"
#include "daemon/policy/container_index.hpp"
#include "daemon/policy/denial_log.hpp"
#include "daemon/policy/local_policy.hpp"
#include "daemon/policy/policy_summary.hpp"
#include "network/core/addresses.hpp"
#include "tests/support/lb_samples.hpp"

namespace muster::daemon {
namespace {

ContainerIndex empty_index() {
  network::NodeFile node;
  node.networks.push_back({.name = "dcos",
                           .cluster = *Prefix::parse("9.0.0.0/8"),
                           .cluster6 = {},
                           .subnets = {*Prefix::parse("9.0.1.0/24")},
                           .subnet6 = {},
                           .name_server = {}});
  return {node, {}};
}

Task member(const std::string& id, const IpAddress& address, const std::string& group) {
  Task task = testing::task(id, {}, {});
  task.addresses = {address};
  task.edge_labels = Shared{Labels{{group_key("dcos"), group}}};
  return task;
}

TEST_CASE("an address that tasks of two groups claim belongs to neither") {
  ContainerIndex index = empty_index();
  const IpAddress address = testing::ip("9.0.2.2");
  const auto group_after = [&](const Change<Task>& change) {
    network::MembershipChanges changes;
    index.apply(change, {}, changes);
    return changes.at(address).value_or("unknown");
  };
  const Task old = member("1", address, "a");
  Task rebooted = old;
  rebooted.host_down = true;
  CHECK(group_after(testing::added(old)) == "a");
  CHECK(group_after(testing::added(member("2", address, "b"))) == "unknown");
  CHECK(group_after(testing::changed(old, rebooted)) == "b");
}

TEST_CASE("members of groups above the limit stay unknown") {
  ContainerIndex index = empty_index();
  network::MembershipChanges changes;
  for (std::uint32_t i = 0; i <= network::kMaxGroups; ++i) {
    CHECK_FALSE(index.exceeds_group_limit());
    const std::string name = 'g' + std::to_string(i);
    index.apply(testing::added(member(name, network::v4_from_number(0x09010000 + i), name)), {},
                changes);
  }
  CHECK(index.exceeds_group_limit());
  CHECK(changes.size() == network::kMaxGroups);
}

TEST_CASE("a container with two groups calls VIPs as its first one, and is reported") {
  const IpAddress front = testing::ip("9.0.1.2");
  const IpAddress back = testing::ip("9.1.1.2");
  const Endpoint server{testing::ip("9.1.1.3"), *Port::from(80)};
  network::PolicyEnforcer::Settings settings;
  settings.node.policy_mode = network::PolicyMode::enforce;
  for (const auto& [name, prefix] : {std::pair{"dcos", "9.0."}, std::pair{"back", "9.1."}}) {
    settings.node.networks.push_back({.name = name,
                                      .cluster = *Prefix::parse(std::string{prefix} + "0.0/16"),
                                      .cluster6 = {},
                                      .subnets = {*Prefix::parse(std::string{prefix} + "1.0/24")},
                                      .subnet6 = {},
                                      .name_server = {}});
  }
  settings.own = {testing::ip("10.0.0.1")};
  const auto file = [](const IpAddress& address, const char* group, const char* allow) {
    network::ContainerFile container = *network::decode_container_file(
        R"({"version":1,"network":"dcos","container":"c","interface":"eth0","since":0,"address":")" +
        address.to_string() + "\"}");
    container.group = group;
    container.allow = allow;
    return container;
  };
  LocalPolicy local{settings, ContainerIndex{settings.node, settings.own}};
  local.containers = std::make_shared<const std::vector<network::ContainerFile>>(std::vector{
      file(front, "front", ""), file(back, "b", ""), file(server.address, "db", "b:80")});

  VerdictRequest request{
      .addresses = {front, back}, .agent_addresses = {}, .destinations = {server}};
  CHECK(local.verdicts(request).at(0).verdict == "allowed");
  request.vip = Endpoint::parse("11.0.0.1:80");
  CHECK(local.verdicts(request).at(0).verdict == "denied");

  Task task = member("two", front, "front");
  task.addresses.push_back(back);
  task.agent_addresses = {*settings.own.begin()};
  task.state = TaskState::running;
  network::MembershipChanges changes;
  local.index.apply(testing::added(task), {}, changes);
  const std::vector<std::string> problems = local.unprotected_apps(TimePoint{} + Duration{60'000});
  REQUIRE(problems.size() == 1);
  CHECK(problems.front().contains("(b, front)"));
}

TEST_CASE("a container without a file is closed at both of its addresses") {
  const IpAddress address4 = testing::ip("9.0.1.2");
  const IpAddress address6 = testing::ip("fd01:b::1:0:900:102");
  network::PolicyEnforcer::Settings settings;
  settings.node.policy_mode = network::PolicyMode::enforce;
  settings.node.networks.push_back({.name = "dcos",
                                    .cluster = *Prefix::parse("9.0.0.0/8"),
                                    .cluster6 = Prefix::parse("fd01:b::/64"),
                                    .subnets = {*Prefix::parse("9.0.1.0/24")},
                                    .subnet6 = Prefix::parse("fd01:b:0:0:1::/80"),
                                    .name_server = {}});
  LocalPolicy local{settings, ContainerIndex{settings.node, settings.own}};
  local.closed_without_file = {address4, address6};
  Task task = member("db", address4, "db");
  task.addresses.push_back(address6);
  network::MembershipChanges changes;
  local.index.apply(testing::added(task), {}, changes);

  for (const auto& [caller, server] : {std::pair{testing::ip("9.0.2.2"), address4},
                                       std::pair{testing::ip("fd01:b::2:0:900:202"), address6}}) {
    const Endpoint to{server, *Port::from(80)};
    const auto row = local.describe({caller, to, Protocol::tcp});
    REQUIRE(row.has_value());
    CHECK(row->enforced);
    const auto verdicts =
        local.verdicts({.addresses = {caller}, .agent_addresses = {}, .destinations = {to}});
    REQUIRE(verdicts.size() == 1);
    CHECK(verdicts.front().verdict == "denied");
    CHECK(verdicts.front().reason.contains("mu09000102"));
  }
}

TEST_CASE("a suggestion allows everything that the present label does") {
  api::Policy policy;
  policy.apps.push_back({"db", "db", "blue:80/udp,tcp, [fd00::/8]:53/tcp,udp audit", false, 1});
  suggest_allow_label(policy);
  CHECK(*policy.suggestion == "[fd00::/8]:53, [fd00::/8]:53/udp, blue:80, blue:80/udp");
}

TEST_CASE("a full denial log drops its oldest row") {
  DenialLog log;
  TimePoint now{};
  for (std::uint64_t port = 1; port <= DenialLog::kMaxRows + 1; ++port) {
    log.add(
        {.from = std::to_string(port), .source = "a", .to = "b", .port = port, .protocol = "tcp"},
        1, now += Duration{1'000});
  }
  REQUIRE(log.rows(now).size() == DenialLog::kMaxRows);
  CHECK(log.rows(now).back().port == 2);
  CHECK(log.is_truncated(now));
  CHECK(log.rows(now + DenialLog::kRetention).size() == 1);
}

TEST_CASE("a caller's rows in the denial log are limited") {
  DenialLog log;
  for (std::uint64_t port = 1; port <= DenialLog::kMaxRowsPerCaller + 1; ++port) {
    CHECK_FALSE(log.is_truncated({}));
    log.add({.from = "a", .source = "a", .to = "b", .port = port, .protocol = "tcp"}, 1, {});
  }
  CHECK(log.is_truncated({}));
  CHECK(log.rows({}).size() == DenialLog::kMaxRowsPerCaller);
}

}  // namespace
}  // namespace muster::daemon
