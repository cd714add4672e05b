// Tests the naming and filtering of VIPs, from a task's label to `muster vip`.

#include "daemon/lb/listings.hpp"

#include <algorithm>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include <boost/asio/io_context.hpp>
#include <doctest/doctest.h>

#include "cli/show/find_vip.hpp"
#include "daemon/diagnosis/vip_status.hpp"
#include "daemon/lb/dry_run.hpp"
#include "tests/support/fake_driver.hpp"
#include "tests/support/lb_samples.hpp"

namespace muster::daemon {
namespace {

using namespace testing;

/// A load balancer with an in-memory kernel, and one task behind VIPs of every kind.
class Node {
 public:
  Node() {
    REQUIRE(balancer_.start().has_value());
    Task web = task("web.1",
                    {literal("10.1.2.3", 5432), literal("fd01::77", 8080),
                     named("web.marathon", 80), literal("10.1.2.3", 53, Protocol::udp)},
                    {"192.168.0.1:31000", "[fd00::1]:31000"});
    tasks_.push_back(std::make_shared<const Task>(web));
    ClusterDelta delta;
    delta.complete = true;
    delta.vips = {added(allocation("web.marathon", "11.0.0.1", "fd01:c::1"))};
    delta.tasks = {added(std::move(web))};
    balancer_.apply(delta);
    for (const auto& vip : balancer_.vips()) {
      vips_.push_back(describe_vip(vip));
      reports_.emplace(vips_.back().address, diagnose_vip(vip, tasks_, {}).report);
    }
  }

  /// Returns the label and backend states of each VIP that matches `name`.
  std::vector<std::string> describe_matches(const std::string& name) const {
    std::vector<std::string> lines;
    for (const api::Vip& vip : cli::find_vips(vips_, name)) {
      std::string line = cli::label_of(vip);
      for (const auto& row : reports_.at(vip.address).backends) {
        line += ", " + row.endpoint + ' ' + row.state + ' ' + row.task;
      }
      lines.push_back(line);
    }
    return lines;
  }
  std::vector<std::string> names(const std::string& filter = {}) const {
    std::vector<std::string> found;
    for (const auto& vip : balancer_.vips()) {
      if (VipFilter{filter}.matches(vip)) found.emplace_back(describe_vip(vip).vip);
    }
    std::ranges::sort(found);
    return found;
  }
  std::vector<lb::Balancer::VipStatus> vips_after(const ClusterDelta& delta) {
    balancer_.apply(delta);
    return balancer_.vips();
  }

 private:
  FakeKernel kernel_;
  boost::asio::io_context context_;
  prometheus::Registry registry_;
  lb::Balancer balancer_{context_.get_executor(), fake_driver_opener(kernel_), {}, registry_};
  api::Vips vips_;
  TaskList tasks_;
  std::map<std::string, api::VipReport> reports_;  // by address
};

TEST_CASE("a VIP has the same name in the balancer, the API and the CLI") {
  const Node node;
  const std::string web = "web.marathon.l4lb.thisdcos.directory:80";  // one for each address family
  CHECK(node.names() ==
        std::vector<std::string>{"10.1.2.3:53", "10.1.2.3:5432", "[fd01::77]:8080", web, web});
  const std::string v4 = ", 192.168.0.1:31000 in web.1";
  const std::string v6 = ", [fd00::1]:31000 in web.1";
  struct Row {
    std::string name;
    std::vector<std::string> expected;
  };
  const std::vector<Row> rows{
      {"10.1.2.3:5432", {"10.1.2.3:5432/tcp" + v4}},
      {"10.1.2.3", {"10.1.2.3:5432/tcp" + v4, "10.1.2.3:53/udp" + v4}},
      {"[fd01::77]:8080", {"fd01::77:8080/tcp" + v6}},
      {"fd01::77", {"fd01::77:8080/tcp" + v6}},
      {"web", {"web.marathon:80/tcp" + v4, "web.marathon:80/tcp" + v6}},
      {"11.0.0.1", {"web.marathon:80/tcp" + v4}},
  };
  for (const Row& row : rows) {
    CAPTURE(row.name);
    CHECK(node.describe_matches(row.name) == row.expected);
  }
}

TEST_CASE("tasks are filtered by node, app and ID") {
  Task web = task("web.1", {named("web.marathon", 80)}, {"192.168.0.1:31000"});
  web.agent_addresses = {ip("192.168.0.1"), ip("fd00::1")};
  struct Row {
    TaskFilter filter;
    bool matches;
  };
  const std::vector<Row> rows{
      {{VipFilter{""}, "192.168.0.2", AppName{""}, ""}, false},
      {{VipFilter{""}, "192.168.0", AppName{""}, ""}, false},
      {{VipFilter{""}, "", AppName{"we"}, ""}, false},
      {{VipFilter{""}, "", AppName{""}, "web.2"}, false},
      {{VipFilter{"api.marathon:80"}, "a", AppName{"web"}, "web.1"}, false},
      {{VipFilter{""}, "", AppName{""}, ""}, true},
      {{VipFilter{""}, "fd00::1", AppName{""}, ""}, true},
      {{VipFilter{"web.marathon:80"}, "a", AppName{"web"}, "web.1"}, true},
  };
  for (std::size_t i = 0; i < rows.size(); ++i) {
    CAPTURE(i);
    CHECK(rows[i].filter.matches(web) == rows[i].matches);
  }
}

TEST_CASE("the record limit has a default and a maximum") {
  CHECK(record_limit("") == 1000);
  CHECK(record_limit("0") == 0);
  CHECK(record_limit("99999") == 99'999);
  CHECK(record_limit("100001") == 100'000);
  for (const char* bad : {"x", "1x", " 1", "-1", "99999999999999999999999"}) {
    CAPTURE(bad);
    CHECK_FALSE(record_limit(bad));
  }
}

TEST_CASE("?vip= accepts every form of a VIP's name") {
  const Node node;
  const std::vector<std::string> postgres{"10.1.2.3:5432"};
  CHECK(node.names("10.1.2.3:5432") == postgres);
  CHECK(node.names("10.1.2.3:5432/tcp") == postgres);
  CHECK(node.names("10.1.2.3:5432/udp").empty());
  CHECK(node.names("[fd01::77]:8080").size() == 1);
  CHECK(node.names("fd01::77:8080/tcp").size() == 1);
  CHECK(node.names("web.marathon:80/tcp").size() == 2);
  CHECK(node.names("web.marathon.l4lb.thisdcos.directory:80").size() == 2);
  CHECK(node.names("11.0.0.1:80").size() == 1);
  CHECK(node.names("Web").size() == 2);
  const Task web = task("web.1", {named("web.marathon", 80)}, {"192.168.0.1:31000"});
  for (const char* name : {"", "web.marathon:80/tcp", "web.marathon.l4lb.thisdcos.directory:80"}) {
    CHECK(VipFilter{name}.matches(web));
  }
  CHECK_FALSE(VipFilter{"web.marathon:80/udp"}.matches(web));
  CHECK_FALSE(VipFilter{"web.marathon:8"}.matches(web));
}

TEST_CASE("a node without load balancing lists the VIPs that it would serve") {
  ClusterDelta all;
  all.complete = true;
  Agent machine{};
  machine.id = AgentId{"a"};
  machine.addresses = {ip("10.0.0.1")};
  all.agents = {added(std::move(machine))};
  all.vips = {added(allocation("web.marathon", "11.0.0.1"))};
  Task unhealthy_task = task("web.2", {named("web.marathon", 80)}, {"10.0.0.2:31000"});
  unhealthy_task.health = Health::unhealthy;
  all.tasks = {added(task("web.1", {named("web.marathon", 80)}, {"10.0.0.1:31000"})),
               added(std::move(unhealthy_task)),
               added(task("grab.1", {literal("10.0.0.1", 22)}, {"10.0.0.2:31001"}))};
  const auto planned = plan_vips(all, {ip("10.0.0.9")});
  REQUIRE(planned.size() == 1);  // a VIP must not have a node's address
  const api::Vip vip = describe_vip(planned[0]);
  CHECK(vip.vip == "web.marathon.l4lb.thisdcos.directory:80");
  CHECK(vip.address == "11.0.0.1:80");
  const auto& backends = vip.backend;
  REQUIRE(backends.size() == 2);
  CHECK(backends[0].weight == 1);
  CHECK(backends[1].weight == 0);
  CHECK(vip.backend[0].state == "in");
}

TEST_CASE("a VIP reports its policy, with or without load balancing on the node") {
  VipLabel label = named("web.marathon", 80);
  label.policy = {.spread = VipPolicy::Spread::round_robin, .affinity_seconds = 600};
  ClusterDelta all;
  all.complete = true;
  all.vips = {added(allocation("web.marathon", "11.0.0.1"))};
  all.tasks = {added(task("web.1", {label}, {"10.0.0.1:31000"}))};

  for (const auto& vips : {plan_vips(all, {}), Node{}.vips_after(all)}) {
    const auto web = std::ranges::find(vips, "web.marathon", &lb::Balancer::VipStatus::name);
    REQUIRE(web != vips.end());
    CHECK(describe_vip(*web).policy == "round_robin");
    CHECK(describe_vip(*web).affinity_seconds == 600);
  }
}

}  // namespace
}  // namespace muster::daemon
