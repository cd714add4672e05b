#include <string>

#include <doctest/doctest.h>

#include "base/policy_labels.hpp"
#include "daemon/policy/container_index.hpp"
#include "daemon/policy/denial_log.hpp"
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

TEST_CASE("a full denial log drops its oldest row") {
  DenialLog log;
  TimePoint now{};
  for (std::uint64_t port = 1; port <= DenialLog::kMaxRows + 1; ++port) {
    log.add({.from = "a", .source = "a", .to = "b", .port = port, .protocol = "tcp"}, 1,
            now += Duration{1'000});
  }
  REQUIRE(log.rows(now).size() == DenialLog::kMaxRows);
  CHECK(log.rows(now).back().port == 2);
  CHECK(log.rows(now + DenialLog::kRetention).size() == 1);
}

}  // namespace
}  // namespace muster::daemon
