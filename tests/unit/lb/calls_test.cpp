// The attribution of addresses, sockets and closed connections to callers.

#include "lb/core/calls.hpp"

#include <doctest/doctest.h>

#include "base/task_origin.hpp"
#include "tests/support/lb_samples.hpp"

namespace muster::lb {
namespace {

using namespace testing;

const IpAddress kNode = ip("10.0.0.1");
const Vip kDb = tcp("11.0.0.5:5432");

using SharedTask = std::shared_ptr<const Task>;

/// Returns a task with `address` that runs on the Mesos agent at `agent`.
SharedTask task_on_agent(std::string name, const char* agent, const char* address,
                         std::vector<VipLabel> vips = {}, const char* endpoint = "10.0.0.1:31000") {
  Task one = task(name + ".1", std::move(vips), {endpoint});
  one.name = std::move(name);
  one.agent_addresses = {ip(agent)};
  one.addresses = {ip(address)};
  return std::make_shared<const Task>(std::move(one));
}

AddressBook book() {
  Task external_task =
      task("db.external:5432-tcp-10.9.9.9:5432", {named("db.external", 5432)}, {"10.9.9.9:5432"});
  external_task.name = "db";
  external_task.framework_id = FrameworkId{std::string{kStaticVipFrameworkId}};
  external_task.addresses = {ip("10.9.9.9")};
  return AddressBook{{task_on_agent("shop", "10.0.0.1", "172.17.0.2"),
                      task_on_agent("other", "10.0.0.2", "172.17.0.2", {}, "10.0.0.2:31000"),
                      task_on_agent("cart", "10.0.0.1", "10.0.0.1", {}, "10.0.0.1:31007"),
                      task_on_agent("mail", "10.0.0.1", "10.0.0.1", {}, "10.0.0.1:31008"),
                      std::make_shared<const Task>(external_task)},
                     {std::make_shared<const VipAllocation>(VipAllocation{
                         .name = VipName{"db.external"}, .v4 = ip("11.0.0.5"), .v6 = {}})},
                     {kNode, ip("172.17.0.1")}};
}

std::string name_at(const AddressBook& all, const char* address) {
  const std::string* app = all.app_at_address(ip(address));
  return app == nullptr ? "" : *app;
}

const Call* find(const std::vector<Call>& calls, const Caller& from) {
  for (const Call& call : calls) {
    if (call.from == from) return &call;
  }
  return nullptr;
}

Caller app(std::string name) {
  return {Caller::Kind::app, std::move(name)};
}
Caller process(std::string name) {
  return {Caller::Kind::process, std::move(name)};
}

TEST_CASE("a container address maps to the local task, even if other nodes use the same address") {
  const AddressBook all = book();
  CHECK(name_at(all, "172.17.0.2") == "shop");
  CHECK(name_at(all, "10.9.9.9") == "db.external");
  CHECK(name_at(all, "10.0.0.1").empty());  // shared by several tasks
  REQUIRE(all.find_vip(kDb) != nullptr);
  CHECK(all.find_vip(kDb)->apps == std::set<std::string>{"db.external"});
  CHECK(all.find_vip(kDb)->has_healthy_backend);
  CHECK(all.find_vip(tcp("11.0.0.5:80")) == nullptr);
  CHECK(*all.app_at_port(port(31007)) == "cart");
  CHECK(all.app_at_port(port(31000)) == nullptr);  // shop's port is mapped into its container
}

TEST_CASE("a host process is identified by its task, its cgroup or its name") {
  const AddressBook all = book();
  const std::string id = "3f2ac81b9d00e7a5b1c04d6f8e92a37b5c10d4e6f7a8092b3c4d5e6f708192a3";
  const std::string scope = "/system.slice/docker-" + id + ".scope";
  struct Row {
    const char* what;
    SocketOwner owner;
    Caller caller;
  };
  for (const Row& row : {
           Row{"a task ID in the environment",
               {.task = "mail.1", .program = "python3"},
               app("mail")},
           Row{"a task on another node",
               {.task = "other.1", .program = "python3"},
               process("python3")},
           Row{"a cgroup that listens on an app's port",
               {.cgroup = scope, .listening_ports = {port(31007)}},
               app("cart")},
           Row{"a cgroup that listens on two apps' ports",
               {.cgroup = scope, .listening_ports = {port(31007), port(31008)}},
               process("docker container")},
           Row{"a container without listeners", {.cgroup = scope}, process("docker container")},
           Row{"a Docker container without systemd",
               {.cgroup = "/docker/" + id},
               process("docker container")},
           Row{"a Mesos container",
               {.cgroup = "/mesos/0d1f5a7e-2b3c-4d5e-8f90-a1b2c3d4e5f6"},
               process("mesos container")},
           Row{"a known process name", {.program = "curl", .cgroup = scope}, process("curl")},
           Row{"the cgroup shared by all Docker containers",
               {.cgroup = "/system.slice/docker.service", .listening_ports = {port(31007)}},
               process("docker.service")},
           Row{"the cgroup shared by all Mesos containers",
               {.program = "curl",
               .cgroup = "/system.slice/mesos-slave.service",
               .listening_ports = {port(31007)}},
               process("curl")},
           Row{"a service",
               {.program = "python3", .cgroup = "/system.slice/backup.service"},
               process("backup.service")},
           Row{"the root cgroup", {.cgroup = "/", .listening_ports = {port(31007)}}, process("")},
           Row{"nothing is known", {}, process("")},
       }) {
    CAPTURE(row.what);
    CHECK(identify_caller(row.owner, all) == row.caller);
  }
}

/// Returns the rate of `total` connections at equal intervals, the last of them `idle` s ago.
double rate_of(int total, double interval, double idle = 0) {
  FlowCount count;
  for (int i = total; i > 0; --i) count.add_closed(idle + i * interval);
  return count.per_second(120);
}

TEST_CASE("the connection rate uses the last 10 s, or the last connections if there are few") {
  CHECK(FlowCount{.closed = 120'000, .recently_closed = 10'000}.per_second(120) ==
        doctest::Approx(1000));
  CHECK(rate_of(60, 2) == doctest::Approx(0.5));
  CHECK(rate_of(6, 20) == doctest::Approx(0.05));
  CHECK(rate_of(1120, 1.0 / 16, 50) < 0.2);  // the traffic stopped 50 s ago
  CHECK(FlowCount{.reset = 5}.per_second(120) == doctest::Approx(0.5));  // resets expire after 10 s
  CHECK(FlowCount{.open = 9}.per_second(120) == 0);
}

TEST_CASE("closed connections are attributed to the callers that open new sockets") {
  const AddressBook all = book();
  HostCallers host;
  host.start_round();
  for (std::uint64_t scan = 0; scan < 5; ++scan) {
    host.start_scan();
    for (std::uint64_t inode = 1; inode <= 50; ++inode) host.add_sample(kDb, app("cart"), inode);
    host.add_sample(kDb, app("mail"), 100 + scan);
  }
  Flows flows;
  flows.counts[{kNode, kDb}] = {.open = 51, .closed = 12'000, .recently_closed = 1'000};
  flows.counts[{ip("172.17.0.2"), kDb}] = {.open = 2, .closed = 120, .recently_closed = 10};
  flows.counts[{ip("10.0.0.77"), kDb}] = {.open = 1};
  flows.local = {{port(40000), kDb}, {port(40001), kDb}};
  const auto calls = aggregate_calls(flows, {{{port(40000), kDb}, app("cart")}}, host, all);
  REQUIRE(calls.size() == 4);
  CHECK(find(calls, app("mail"))->per_second > 90);
  CHECK(find(calls, app("mail"))->open == 1);  // its socket closed before the scan
  CHECK(find(calls, app("cart"))->per_second < 10);
  CHECK(find(calls, app("cart"))->open == 1);
  CHECK(find(calls, app("shop"))->per_second == doctest::Approx(1));
  CHECK(find(calls, {Caller::Kind::address, "10.0.0.77"})->open == 1);
}

TEST_CASE("flows beyond the size limits are counted as omitted") {
  const auto source = [](std::size_t i) {
    return IpAddress{IpAddress::V4{10, 1, static_cast<std::uint8_t>(i / 256),
                                   static_cast<std::uint8_t>(i % 256)}};
  };
  Flows flows;
  for (std::size_t i = 0; i < Flows::kMaxPairs; ++i) flows.add({source(i), port(1), kDb}, false);
  CHECK(flows.omitted == 0);
  flows.add({source(Flows::kMaxPairs), port(1), kDb}, false);
  CHECK(flows.omitted == 1);
  flows.add({source(0), port(2), kDb, Flow::Stage::closed, 110}, false);
  flows.add({source(0), port(3), kDb, Flow::Stage::closed, 90}, false);
  flows.add({source(0), port(4), kDb, Flow::Stage::reset, 9}, false);
  const FlowCount& count = flows.counts.at({source(0), kDb});
  CHECK((count.open == 1 && count.closed == 2 && count.recently_closed == 1 && count.reset == 1));

  Flows local;
  for (std::size_t i = 0; i <= Flows::kMaxLocalFlows; ++i)
    local.add({kNode, port(i % 60'000 + 1), kDb}, true);
  CHECK(local.local.size() == Flows::kMaxLocalFlows);
  CHECK(local.omitted == 1);
}

TEST_CASE("closed connections without a socket sample are attributed to an unnamed process") {
  Flows flows;
  flows.counts[{kNode, kDb}] = {.closed = 120, .recently_closed = 10};
  const auto calls = aggregate_calls(flows, {}, {}, book());
  REQUIRE(calls.size() == 1);
  CHECK(calls.front().from == process(""));
  CHECK(calls.front().per_second == doctest::Approx(1));
}

}  // namespace
}  // namespace muster::lb
