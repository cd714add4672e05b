// The endpoints whose connections a node resets.

#include "lb/core/superseded.hpp"

#include <set>
#include <string>
#include <vector>

#include <doctest/doctest.h>

using namespace muster;

namespace {

/// A task that publishes port 5432 of the container 172.17.0.2 at `endpoint` on its agent.
Task bridged_task(const std::string& endpoint, Exclusion exclusion) {
  const Endpoint published = *Endpoint::parse(endpoint);
  Task task;
  task.exclusion = exclusion;
  task.agent_addresses = {published.address};
  task.addresses = {*IpAddress::parse("172.17.0.2")};
  task.ports = {{.name = {},
                 .protocol = "tcp",
                 .number = published.port,
                 .container_port = Port::from(5432),
                 .endpoints = {published},
                 .vips = {}}};
  return task;
}

std::set<std::string> endpoints_to_reset(const std::vector<Task>& tasks) {
  const std::vector<IpAddress> node{*IpAddress::parse("10.0.0.1")};
  lb::SupersededEndpoints superseded{node};
  for (const Task& task : tasks) superseded.add(task);
  std::set<std::string> texts;
  for (const Endpoint& endpoint : superseded.endpoints()) texts.insert(to_string(endpoint));
  return texts;
}

}  // namespace

TEST_CASE("connections are reset only at endpoints that belong to a superseded task alone") {
  using Texts = std::set<std::string>;
  const Task local = bridged_task("10.0.0.1:31000", Exclusion::superseded);
  const Task remote = bridged_task("10.0.0.2:31000", Exclusion::superseded);
  CHECK(endpoints_to_reset({local}) == Texts{"10.0.0.1:31000", "172.17.0.2:5432"});
  CHECK(endpoints_to_reset({remote}) == Texts{"10.0.0.2:31000"});
  CHECK(endpoints_to_reset({remote, bridged_task("10.0.0.2:31000", Exclusion::none)}).empty());
  CHECK(endpoints_to_reset({bridged_task("127.0.0.1:31000", Exclusion::superseded)}).empty());
  CHECK(endpoints_to_reset({bridged_task("10.0.0.2:31000", Exclusion::replaced)}).empty());
  CHECK(endpoints_to_reset({bridged_task("10.0.0.2:31000", Exclusion::drained)}).empty());
}
