// Tests the policy that nodes derive from task records.

#include "daemon/policy/task_policy.hpp"

#include <string>

#include <doctest/doctest.h>

#include "base/policy_labels.hpp"

namespace muster::daemon {
namespace {

TEST_CASE("a truncated MUSTER_ALLOW admits only its complete entries") {
  const network::NodeNetwork overlay{.name = "dcos",
                                     .cluster = *Prefix::parse("9.0.0.0/16"),
                                     .cluster6 = {},
                                     .subnets = {},
                                     .subnet6 = {},
                                     .name_server = {}};
  network::NodeFile node;
  node.networks = {overlay};
  const auto allowed_with = [&node](const std::string& allow) {
    Task task;
    task.edge_labels = Shared{Labels{{group_key("dcos"), "db"}, {allow_key("dcos"), allow}}};
    const auto policy = policy_at(node, task, *IpAddress::parse("9.0.1.2"));
    return policy ? network::allow_label(*policy) : "unprotected";
  };
  CHECK(allowed_with("@edge:80, 10.0.0.0/16") == "@edge:80, 10.0.0.0/16");
  CHECK(allowed_with("@edge:80, 10.0.0.0/1…") == "@edge:80");
  CHECK(allowed_with("@edge:8…").empty());
}

}  // namespace
}  // namespace muster::daemon
