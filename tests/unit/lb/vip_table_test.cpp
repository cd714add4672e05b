#include "lb/core/vip_table.hpp"

#include <doctest/doctest.h>

#include "tests/support/lb_samples.hpp"
#include "tests/support/seeds.hpp"

namespace muster::lb {
namespace {

using namespace testing;

ClusterDelta tasks(std::vector<Change<Task>> changes) {
  ClusterDelta delta;
  delta.complete = true;
  delta.tasks = std::move(changes);
  return delta;
}
ClusterDelta allocations(std::vector<Change<VipAllocation>> changes) {
  ClusterDelta delta;
  delta.complete = true;
  delta.vips = std::move(changes);
  return delta;
}

std::vector<Backend> backends_of(const VipTable& table, const Vip& vip) {
  const auto service = table.desired(vip);
  REQUIRE(service);
  return service->backends;
}

TEST_CASE("an address VIP takes the backends of its own family") {
  VipTable table;
  const auto touched = table.apply(tasks(
      {added(task("1", {literal("10.1.2.3", 80)}, {"192.168.0.1:31000", "[fd00::1]:31000"}))}));
  CHECK(touched == std::vector{tcp("10.1.2.3:80")});
  CHECK(backends_of(table, tcp("10.1.2.3:80")) ==
        std::vector<Backend>{{at("192.168.0.1:31000"), 1}});
  CHECK(table.desired(tcp("10.1.2.3:80"))->name == "10.1.2.3:80");
}

TEST_CASE("locality prefers the zone, then the region, and then uses all other backends") {
  for (const std::string provider : {"", "aws/"}) {
    VipLabel label = literal("10.1.2.3", 80);
    label.policy.locality = VipPolicy::Locality::zone;
    const std::vector<std::string> zones{provider + "eu/" + provider + "a",
                                         provider + "eu/" + provider + "b",
                                         provider + "us/" + provider + "a", ""};
    VipTable table;
    table.set_node({ip("192.168.1.1")});
    ClusterDelta delta = tasks({});
    delta.agents.push_back(
        added(Agent{AgentId{"client"}, "client", {ip("192.168.1.1")}, {}, zones[0]}));
    for (std::size_t i = 0; i < zones.size(); ++i) {
      Task backend =
          task(std::to_string(i), {label}, {"192.168.0." + std::to_string(i + 1) + ":80"});
      backend.agent_zone = zones[i];
      delta.tasks.push_back(added(backend));
    }
    const auto in_use = [&] {
      std::vector<bool> used;
      for (const Backend& backend : backends_of(table, tcp("10.1.2.3:80")))
        used.push_back(backend.weight > 0);
      return used;
    };
    table.apply(delta);
    CHECK(in_use() == std::vector{true, false, false, false});
    table.apply(tasks({removed(*delta.tasks[0].after)}));
    CHECK(in_use() == std::vector{true, false, false});
    table.apply(tasks({removed(*delta.tasks[1].after)}));
    CHECK(in_use() == std::vector{true, true});
  }
}

TEST_CASE("a backend at a published port of this node is served at its container") {
  VipTable table;
  const Vip vip = tcp("10.1.2.3:80");
  table.set_node({at("192.168.0.1:1").address});
  table.apply(tasks({added(task("1", {literal("10.1.2.3", 80)}, {"192.168.0.1:31000"})),
                     added(task("2", {literal("10.1.2.3", 80)}, {"192.168.0.2:31000"}))}));
  const std::vector<Backend> declared = backends_of(table, vip);
  const Endpoint container = at("172.17.0.2:8080");

  CHECK(table.set_published_ports({{tcp("0.0.0.0:31000"), container}}) == std::vector{vip});
  CHECK(backends_of(table, vip) == std::vector<Backend>{{container, 1}, declared[1]});
  CHECK(table.desired(vip)->hairpin == std::vector{container.address});
  CHECK(table.host_endpoints(vip).at(container) == declared[0].endpoint);

  CHECK(table.set_published_ports({{{Protocol::udp, at("0.0.0.0:31000")}, container},
                                   {tcp("127.0.0.1:31000"), container}}) == std::vector{vip});
  CHECK(backends_of(table, vip) == declared);
}

TEST_CASE("a named VIP appears with its allocation and serves each family on its own address") {
  VipTable table;
  const Task one = task("1", {named("web.marathon", 80)}, {"192.168.0.1:31000", "[fd00::1]:31000"});
  CHECK(table.apply(tasks({added(one)})).empty());
  CHECK(table.size() == 0);
  const auto touched =
      table.apply(allocations({added(allocation("web.marathon", "11.0.0.1", "fd01:c::1"))}));
  CHECK(touched == std::vector{tcp("11.0.0.1:80"), tcp("[fd01:c::1]:80")});
  CHECK(backends_of(table, tcp("11.0.0.1:80")) ==
        std::vector<Backend>{{at("192.168.0.1:31000"), 1}});
  CHECK(backends_of(table, tcp("[fd01:c::1]:80")) ==
        std::vector<Backend>{{at("[fd00::1]:31000"), 1}});
  CHECK(table.desired(tcp("11.0.0.1:80"))->name == "web.marathon");
}

TEST_CASE("the count of dual-stack VIPs follows tasks and allocations") {
  VipTable table;
  const Task one = task("1", {named("web.marathon", 80)}, {"192.168.0.1:31000", "[fd00::1]:31000"});
  const auto both = allocation("web.marathon", "11.0.0.1", "fd01:c::1");
  table.apply(tasks({added(one)}));
  table.apply(allocations({added(both)}));
  CHECK(table.dual_stack_count() == 1);
  SUBCASE("the task ends") {
    table.apply(tasks({removed(one)}));
  }
  SUBCASE("the name loses its IPv6 address") {
    table.apply(allocations({changed(both, allocation("web.marathon", "11.0.0.1"))}));
    CHECK(table.size() == 1);
  }
  CHECK(table.dual_stack_count() == 0);
}

TEST_CASE("what runs outside of Mesos shares its VIP with no task, and tasks have it alone") {
  VipTable table;
  const auto db = [](const char* framework, const char* backend) {
    Task one = task("1", {named("db.external", 5432)}, {backend});
    one.framework_id = FrameworkId{framework};
    return one;
  };
  const Task outside = db("muster-external", "10.0.0.9:5432");
  const Vip vip = tcp("11.0.0.1:5432");
  table.apply(allocations({added(allocation("db.external", "11.0.0.1"))}));
  table.apply(tasks({added(db("a", "192.168.0.1:31000")), added(db("z", "192.168.0.2:31000"))}));
  CHECK(backends_of(table, vip).size() == 2);
  CHECK(table.apply(tasks({added(outside)})) == std::vector{vip});
  CHECK(backends_of(table, vip) == std::vector<Backend>{{at("10.0.0.9:5432"), 1}});
  CHECK(table.apply(tasks({removed(outside)})) == std::vector{vip});
  CHECK(backends_of(table, vip).size() == 2);
}

TEST_CASE("the VIPs of one task can have different policies, which can change") {
  VipTable table;
  Task one = task("1", {literal("10.1.2.3", 80), literal("10.1.2.4", 80)}, {"192.168.0.1:31000"});
  one.ports[0].vips[1].policy.spread = VipPolicy::Spread::round_robin;
  table.apply(tasks({added(one)}));
  CHECK(table.desired(tcp("10.1.2.3:80"))->policy == Policy::random);
  CHECK(table.desired(tcp("10.1.2.4:80"))->policy == Policy::round_robin);
  Task swapped = one;
  std::swap(swapped.ports[0].vips[0].policy, swapped.ports[0].vips[1].policy);
  CHECK(table.apply(tasks({{added(one).after, added(swapped).after}})).size() == 2);
  CHECK(table.desired(tcp("10.1.2.3:80"))->policy == Policy::round_robin);
  CHECK(table.desired(tcp("10.1.2.4:80"))->policy == Policy::random);
  table.apply(tasks({removed(swapped)}));
  CHECK(table.size() == 0);
}

TEST_CASE("a VIP without a fit backend stays, to refuse at once") {
  VipTable table;
  Task staging = task("1", {literal("10.1.2.3", 80)}, {"192.168.0.1:31000"});
  staging.state = TaskState::staging;
  table.apply(tasks({added(staging)}));
  CHECK(backends_of(table, tcp("10.1.2.3:80")).empty());

  Task unhealthy = staging;
  unhealthy.state = TaskState::running;
  unhealthy.health = Health::unhealthy;
  CHECK(table.apply(tasks({changed(staging, unhealthy)})).size() == 1);
  CHECK(backends_of(table, tcp("10.1.2.3:80")) ==
        std::vector<Backend>{{at("192.168.0.1:31000"), 0}});

  CHECK(table.apply(tasks({removed(unhealthy)})).size() == 1);
  CHECK_FALSE(table.desired(tcp("10.1.2.3:80")));
  CHECK(table.vips().empty());
}

TEST_CASE("backends on a dead host leave, but for where nothing else is left") {
  VipTable table;
  const Vip vip = tcp("10.1.2.3:80");
  const Task one = task("1", {literal("10.1.2.3", 80)}, {"192.168.0.1:31000"});
  const Task two = task("2", {literal("10.1.2.3", 80)}, {"192.168.0.2:31000"});
  table.apply(tasks({added(one), added(two)}));
  Task dead_one = one;
  dead_one.host_down = true;
  CHECK(table.apply(tasks({changed(one, dead_one)})) == std::vector{vip});
  CHECK(backends_of(table, vip) == std::vector<Backend>{{at("192.168.0.2:31000"), 1}});
  Task dead_two = two;
  dead_two.host_down = true;
  table.apply(tasks({changed(two, dead_two)}));
  CHECK(backends_of(table, vip).size() == 2);
  // One that is only unfit helps nobody either.
  Task unfit = two;
  unfit.health = Health::unhealthy;
  table.apply(tasks({changed(dead_two, unfit)}));
  CHECK(backends_of(table, vip) ==
        std::vector<Backend>{{at("192.168.0.1:31000"), 1}, {at("192.168.0.2:31000"), 0}});
  table.apply(tasks({changed(dead_one, one)}));
  CHECK(backends_of(table, vip).size() == 2);
}

TEST_CASE("one endpoint of two tasks has the greater weight") {
  VipTable table;
  Task killing = task("1", {literal("10.1.2.3", 80)}, {"192.168.0.1:31000"});
  killing.state = TaskState::killing;
  killing.health = Health::unhealthy;  // or it would be the last resort
  table.apply(tasks({added(killing)}));
  const Task next = task("2", {literal("10.1.2.3", 80)}, {"192.168.0.1:31000"});
  table.apply(tasks({added(next)}));
  CHECK(backends_of(table, tcp("10.1.2.3:80")) ==
        std::vector<Backend>{{at("192.168.0.1:31000"), 1}});
  table.apply(tasks({removed(next)}));
  CHECK(backends_of(table, tcp("10.1.2.3:80")) ==
        std::vector<Backend>{{at("192.168.0.1:31000"), 0}});
}

TEST_CASE("where there are more backends than a VIP can have, those that serve come first") {
  const auto numbered = [](std::size_t i) {
    const std::string octets = std::to_string(i / 250) + "." + std::to_string(i % 250 + 1);
    return task(std::to_string(100'000 + i), {literal("10.1.2.3", 80)},
                {"192.168." + octets + ":80"});
  };
  std::vector<Change<Task>> all;
  for (std::size_t i = 0; i < VipTable::kMaxBackends; ++i) {
    Task ill = numbered(i);
    ill.health = Health::unhealthy;
    all.push_back(added(ill));
  }
  VipTable table;
  table.apply(tasks(std::move(all)));
  CHECK(table.take_problems().empty());
  table.apply(tasks({added(numbered(VipTable::kMaxBackends))}));
  const std::vector<Problem> problems = table.take_problems();
  REQUIRE(problems.size() == 1);
  CHECK(problems[0].where == "VIP 10.1.2.3:80");
  std::vector<Endpoint> serving;
  for (const Backend& one : backends_of(table, tcp("10.1.2.3:80"))) {
    if (one.weight > 0) serving.push_back(one.endpoint);
  }
  CHECK(serving == std::vector{at("192.168.32.193:80")});
}

TEST_CASE("an update that changes nothing for a VIP touches nothing") {
  VipTable table;
  const Task before = task("1", {literal("10.1.2.3", 80)}, {"192.168.0.1:31000"});
  table.apply(tasks({added(before)}));
  Task after = before;
  after.health = Health::healthy;
  CHECK(table.apply(tasks({changed(before, after)})).empty());
}

TEST_CASE("tcp and udp, and each port, are VIPs of their own") {
  VipTable table;
  table.apply(allocations({added(allocation("dns.marathon", "11.0.0.1"))}));
  table.apply(
      tasks({added(task("1", {named("dns.marathon", 53)}, {"192.168.0.1:53"})),
             added(task("2", {named("dns.marathon", 53, Protocol::udp)}, {"192.168.0.2:53"}))}));
  CHECK(table.vips() == std::vector{tcp("11.0.0.1:53"), udp("11.0.0.1:53")});
  CHECK(backends_of(table, udp("11.0.0.1:53")) == std::vector<Backend>{{at("192.168.0.2:53"), 1}});
}

TEST_CASE("the VIPs of a name are found with or without its framework") {
  VipTable table;
  int number = 0;
  for (const char* name : {"web.marathon", "web.aurora", "web2.marathon", "db.marathon"}) {
    const std::string id = std::to_string(++number);
    table.apply(allocations({added(allocation(name, "11.0.0." + id))}));
    table.apply(tasks({added(task(id, {named(name, 80)}, {"192.168.0.1:80"}))}));
  }
  CHECK(table.vips_of_host("web.marathon") == std::vector{tcp("11.0.0.1:80")});
  CHECK(table.vips_of_host("web") == std::vector{tcp("11.0.0.1:80"), tcp("11.0.0.2:80")});
  CHECK(table.vips_of_host("we").empty());
  CHECK(table.vips_of_host("").empty());
}

TEST_CASE("a name is served at a former address too, but after the one whose address it is") {
  VipTable table;
  table.apply(allocations({added(allocation("web.marathon", "11.0.0.2")),
                           added(allocation("api.marathon", "11.0.0.1"))}));
  table.apply(tasks({added(
      task("t1", {named("web.marathon", 80), named("web.marathon", 81)}, {"10.0.0.1:8000"}))}));
  ClusterDelta lost;
  lost.former_vips = {{nullptr, std::make_shared<const FormerVip>(
                                    FormerVip{VipName{"web.marathon"}, {ip("11.0.0.1")}})}};
  CHECK(table.apply(lost).size() == 4);
  CHECK(table.name_of(tcp("11.0.0.1:80")) == "web.marathon");
  CHECK(table.name_of(tcp("11.0.0.2:80")) == "web.marathon");
  table.apply(tasks({added(task("t2", {named("api.marathon", 80)}, {"10.0.0.2:8000"}))}));
  CHECK(table.name_of(tcp("11.0.0.1:80")) == "api.marathon");
  CHECK(table.name_of(tcp("11.0.0.1:81")) == "web.marathon");
  CHECK(table.take_problems().empty());
  std::swap(lost.former_vips[0].before, lost.former_vips[0].after);
  table.apply(lost);
  CHECK_FALSE(table.desired(tcp("11.0.0.1:81")));
  CHECK(table.name_of(tcp("11.0.0.1:80")) == "api.marathon");
  CHECK(table.vips() ==
        std::vector<Vip>{tcp("11.0.0.1:80"), tcp("11.0.0.2:80"), tcp("11.0.0.2:81")});
}

TEST_CASE("an allocation that moves takes the VIP along") {
  VipTable table;
  table.apply(allocations({added(allocation("web.marathon", "11.0.0.1"))}));
  table.apply(tasks({added(task("1", {named("web.marathon", 80)}, {"192.168.0.1:1"}))}));
  const auto touched = table.apply(allocations(
      {changed(allocation("web.marathon", "11.0.0.1"), allocation("web.marathon", "11.0.0.2"))}));
  CHECK(touched == std::vector{tcp("11.0.0.1:80"), tcp("11.0.0.2:80")});
  CHECK_FALSE(table.desired(tcp("11.0.0.1:80")));
  CHECK(backends_of(table, tcp("11.0.0.2:80")).size() == 1);
}

TEST_CASE("the address of a named VIP is nobody else's, also while the name has no task") {
  const Vip vip = tcp("11.202.66.36:6379");
  const auto allocated = allocation("redis.marathon", "11.202.66.36");
  const Task redis = task("1", {named("redis.marathon", 6379)}, {"192.168.0.1:1"});
  const Task thief = task("2", {literal("11.202.66.36", 6379)}, {"192.168.0.2:1"});
  const std::vector<Backend> of_redis{{at("192.168.0.1:1"), 1}};
  VipTable table;
  SUBCASE("written out by somebody later") {
    table.apply(allocations({added(allocated)}));
    table.apply(tasks({added(redis)}));
    CHECK(table.apply(tasks({added(thief)})).empty());
  }
  SUBCASE("written out by somebody before") {
    table.apply(tasks({added(thief), added(redis)}));
    CHECK(table.apply(allocations({added(allocated)})) == std::vector{vip});
  }
  CHECK(backends_of(table, vip) == of_redis);
  const auto problems = table.take_problems();
  REQUIRE(problems.size() == 1);
  CHECK(problems[0].kind == "vip_address");
  table.apply(tasks({removed(redis)}));
  CHECK(table.vips().empty());
  table.apply(tasks({added(redis)}));
  CHECK(backends_of(table, vip) == of_redis);
  table.apply(tasks({removed(thief)}));
  CHECK(table.rejected_labels().empty());
  table.apply(tasks({added(thief)}));
  CHECK(table.rejected_labels() == std::set{literal("11.202.66.36", 6379)});
  // Once the name has lost it, it is free.
  CHECK(table.apply(allocations({removed(allocated)})) == std::vector{vip});
  CHECK(backends_of(table, vip) == std::vector<Backend>{{at("192.168.0.2:1"), 1}});
}

TEST_CASE("backends of two names at one address do not mix") {
  VipTable table;
  table.apply(
      allocations({added(allocation("a.x", "11.0.0.1")), added(allocation("b.x", "11.0.0.1"))}));
  table.apply(tasks({added(task("1", {named("b.x", 80)}, {"192.168.0.1:1"})),
                     added(task("2", {named("a.x", 80)}, {"192.168.0.2:1"}))}));
  CHECK(backends_of(table, tcp("11.0.0.1:80")) == std::vector<Backend>{{at("192.168.0.2:1"), 1}});
  const auto problems = table.take_problems();
  REQUIRE(problems.size() == 1);
  CHECK(problems[0].kind == "vip_conflict");
}

TEST_CASE("addresses that no backend or VIP can have are left out") {
  VipTable table;
  table.apply(tasks({added(task("1",
                                {literal("10.1.2.3", 80), literal("127.0.0.1", 80),
                                 literal("224.0.0.1", 80), literal("0.0.0.0", 80)},
                                {"0.0.0.0:1", "224.0.0.1:1", "10.1.2.3:80"}))}));
  CHECK(table.vips() == std::vector{tcp("10.1.2.3:80")});
  CHECK(backends_of(table, tcp("10.1.2.3:80")).empty());
}

TEST_CASE("a task makes no loopback address a backend, unless its agent has no other") {
  const Vip vip = tcp("10.1.2.3:80");
  Task one = task("1", {literal("10.1.2.3", 80)}, {"127.0.0.1:6379", "192.168.0.1:80"});
  one.agent_addresses = {ip("192.168.0.1")};
  VipTable table;
  table.apply(tasks({added(one)}));
  CHECK(backends_of(table, vip) == std::vector<Backend>{{at("192.168.0.1:80"), 1}});
  const auto problems = table.take_problems();
  REQUIRE(problems.size() == 1);
  CHECK(problems[0].kind == "backend_address");
  CHECK(contains_all(problems[0].what, {"127.0.0.1:6379"}));
  // All of the cluster is on one machine.
  Task alone = one;
  alone.agent_addresses = {ip("127.0.0.1")};
  table.apply(tasks({changed(one, alone)}));
  CHECK(backends_of(table, vip).size() == 2);
  CHECK(table.take_problems().empty());
}

TEST_CASE("an agent's own loopback address is a backend only where no agent has another") {
  const Vip vip = tcp("10.1.2.3:80");
  const auto agent = [](const char* id, const char* address) {
    return Agent{.id = AgentId{id}, .hostname = id, .addresses = {ip(address)}, .port = {}};
  };
  Task one = task("1", {literal("10.1.2.3", 80)}, {"127.0.1.1:31000"});
  Task two = task("2", {literal("10.1.2.3", 80)}, {"127.0.1.1:31001"});
  one.agent_id = two.agent_id = AgentId{"near"};
  one.agent_addresses = two.agent_addresses = {ip("127.0.1.1")};
  VipTable table;
  ClusterDelta first = tasks({added(one), added(two)});
  first.agents = {added(agent("near", "127.0.1.1"))};
  table.apply(first);
  CHECK(backends_of(table, vip).size() == 2);
  CHECK(table.take_problems().empty());
  ClusterDelta second;
  second.agents = {added(agent("far", "192.168.0.2"))};
  CHECK(table.apply(second) == std::vector{vip});
  CHECK(backends_of(table, vip).empty());
  const auto problems = table.take_problems();  // of both the same, which is logged once
  REQUIRE(problems.size() == 2);
  CHECK(problems[0].where == "agent near");
  CHECK(problems[0].what == problems[1].what);
  second.agents = {removed(agent("far", "192.168.0.2"))};
  CHECK(table.apply(second) == std::vector{vip});
  CHECK(backends_of(table, vip).size() == 2);
}

TEST_CASE("a node knows by which of its addresses the cluster knows it") {
  const auto agent = [](const char* id, const char* address) {
    return Agent{.id = AgentId{id}, .hostname = id, .addresses = {ip(address)}, .port = {}};
  };
  VipTable table;
  table.set_node({ip("10.0.0.5"), ip("10.0.0.6"), ip("203.0.113.5")});
  CHECK_FALSE(table.known_by(Family::v4));
  ClusterDelta delta;
  delta.agents = {added(agent("other", "10.0.0.9"))};
  delta.masters = {added(Master{.endpoint = at("10.0.0.5:5050"), .hostname = "m"})};
  table.apply(delta);
  CHECK(table.known_by(Family::v4) == ip("10.0.0.5"));
  ClusterDelta ours;
  ours.agents = {added(agent("ours", "10.0.0.6"))};
  table.apply(ours);
  CHECK(table.known_by(Family::v4) == ip("10.0.0.6"));
  CHECK_FALSE(table.known_by(Family::v6));
}

TEST_CASE("on its own node a published port is served at the container") {
  Task one = task("1", {literal("10.1.2.3", 80)}, {"192.168.0.1:31000"});
  one.agent_addresses = {ip("192.168.0.1")};
  one.addresses = {ip("172.17.0.2")};
  one.ports[0].container_port = port(8080);
  SUBCASE("here") {
    VipTable table;
    table.set_node({ip("192.168.0.1")});
    table.apply(tasks({added(one)}));
    CHECK(backends_of(table, tcp("10.1.2.3:80")) ==
          std::vector<Backend>{{at("172.17.0.2:8080"), 1}});
    CHECK(table.desired(tcp("10.1.2.3:80"))->hairpin == std::vector{ip("172.17.0.2")});
  }
  SUBCASE("elsewhere") {
    VipTable table;
    table.set_node({ip("192.168.0.2")});
    table.apply(tasks({added(one)}));
    CHECK(backends_of(table, tcp("10.1.2.3:80")) ==
          std::vector<Backend>{{at("192.168.0.1:31000"), 1}});
    CHECK(table.desired(tcp("10.1.2.3:80"))->hairpin.empty());
  }
}

TEST_CASE("a node that gets another address knows what runs on it") {
  Task one = task("1", {literal("10.1.2.3", 80)}, {"192.168.0.1:31000"});
  one.agent_addresses = {ip("192.168.0.1")};
  one.addresses = {ip("172.17.0.2")};
  one.ports[0].container_port = port(8080);
  VipTable table;
  table.apply(tasks({added(one)}));
  const std::vector<Backend> elsewhere{{at("192.168.0.1:31000"), 1}};
  CHECK(backends_of(table, tcp("10.1.2.3:80")) == elsewhere);
  CHECK(table.set_node({ip("192.168.0.1")}) == std::vector{tcp("10.1.2.3:80")});
  CHECK(backends_of(table, tcp("10.1.2.3:80")) == std::vector<Backend>{{at("172.17.0.2:8080"), 1}});
  CHECK(table.set_node({ip("192.168.0.1")}).empty());
  CHECK(table.set_node({ip("192.168.0.2")}) == std::vector{tcp("10.1.2.3:80")});
  CHECK(backends_of(table, tcp("10.1.2.3:80")) == elsewhere);
}

TEST_CASE("an address of this node is not a VIP, whichever of the two comes first") {
  VipTable table;
  const VipLabel bridge = literal("172.17.0.1", 53, Protocol::udp);
  table.apply(tasks({added(task("1", {bridge, literal("172.17.0.1", 80)}, {"192.168.0.1:5353"}))}));
  CHECK(table.vips() == std::vector{tcp("172.17.0.1:80"), udp("172.17.0.1:53")});
  table.set_node({ip("172.17.0.1")});
  CHECK(table.vips().empty());
  table.apply(tasks({added(task("2", {bridge}, {"192.168.0.2:5353"}))}));
  CHECK(table.vips().empty());
  CHECK(table.take_problems().size() == 2);
  table.set_node({});
  CHECK(backends_of(table, udp("172.17.0.1:53")).size() == 2);
}

TEST_CASE("a VIP that there was no room for is served once there is") {
  VipTable table;
  std::vector<VipLabel> all;
  for (std::size_t i = 0; i < VipTable::kMaxVips; ++i) {
    const std::string address = "10." + std::to_string(i / 40'000) + ".0.1";
    all.push_back(literal(address, static_cast<std::uint16_t>(i % 40'000 + 1)));
  }
  const Task filler = task("1", all, {"192.168.0.1:80"});
  table.apply(tasks({added(filler)}));
  CHECK(table.size() == VipTable::kMaxVips);
  const Vip vip = tcp("10.1.2.3:80");
  table.apply(tasks({added(task("2", {literal("10.1.2.3", 80)}, {"192.168.0.2:80"}))}));
  CHECK_FALSE(table.desired(vip));
  table.apply(tasks({removed(filler)}));
  CHECK(backends_of(table, vip).size() == 1);
}

TEST_CASE("the address of a machine is no VIP, whichever of the two comes first") {
  const Vip vip = tcp("10.1.2.3:80");
  const Agent agent{.id = AgentId{"a"}, .hostname = "a", .addresses = {ip("10.1.2.3")}, .port = {}};
  const Master master{.endpoint = at("10.1.2.3:5050"), .hostname = "m"};
  ClusterDelta agent_comes;
  agent_comes.agents = {added(agent)};
  ClusterDelta agent_goes;
  agent_goes.agents = {removed(agent)};
  ClusterDelta master_comes;
  master_comes.masters = {added(master)};
  ClusterDelta master_goes;
  master_goes.masters = {removed(master)};
  const auto declared = tasks({added(task("1", {literal("10.1.2.3", 80)}, {"192.168.0.1:80"}))});
  VipTable table;
  SUBCASE("the VIP") {
    CHECK(table.apply(declared) == std::vector{vip});
    CHECK(table.take_problems().empty());
    CHECK(table.apply(agent_comes) == std::vector{vip});
    table.apply(master_comes);
  }
  SUBCASE("the machine") {
    table.apply(agent_comes);
    table.apply(master_comes);
    CHECK(table.apply(declared).empty());
  }
  const auto problems = table.take_problems();
  REQUIRE(problems.size() == 1);
  CHECK(problems[0].kind == "vip_address");
  CHECK(table.vips().empty());
  CHECK(table.apply(agent_goes).empty());  // there is still the master
  CHECK(table.rejected_labels() == std::set{literal("10.1.2.3", 80)});
  CHECK(table.apply(master_goes) == std::vector{vip});
  CHECK(table.rejected_labels().empty());
  CHECK(backends_of(table, vip).size() == 1);
}

// One table that lived through all changes, one that heard only of the end.
TEST_CASE("any history of changes leads to what its end alone leads to") {
  for_each_seed(50, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Rng rng{seed};
    VipTable lived;
    std::map<std::string, Task> now;
    std::map<std::string, VipAllocation> allocated;
    std::map<Vip, std::optional<Service>> told;
    std::set<IpAddress> node;
    std::map<std::string, Agent> agents;
    for (int i = 0; i < 200; ++i) {
      ClusterDelta delta;
      if (rng.chance(10)) {
        node = {ip("11.0.0." + std::to_string(1 + rng.below(8)))};
        for (const Vip& vip : lived.set_node(node)) told[vip] = lived.desired(vip);
      } else if (rng.chance(10)) {
        const std::string id = std::to_string(rng.below(4));
        Agent next{.id = AgentId{id}, .hostname = id, .addresses = {}, .port = {}};
        next.addresses.push_back(ip("11.0.0." + std::to_string(1 + rng.below(6))));
        const auto before = agents.find(id);
        if (before == agents.end()) {
          delta.agents.push_back(added(next));
        } else if (rng.chance(50)) {
          delta.agents.push_back(removed(before->second));
        } else {
          delta.agents.push_back(changed(before->second, next));
        }
        if (delta.agents[0].after) {
          agents.insert_or_assign(id, next);
        } else {
          agents.erase(before);
        }
      } else if (rng.chance(20)) {
        const std::string name = "n" + std::to_string(rng.below(4));
        const auto before = allocated.find(name);
        if (before != allocated.end() && rng.chance(40)) {
          delta.vips.push_back(removed(before->second));
          allocated.erase(before);
        } else {
          const auto next = allocation(name, "11.0.0." + std::to_string(1 + rng.below(4)));
          if (before != allocated.end() && before->second == next) continue;
          delta.vips.push_back(before == allocated.end() ? added(next)
                                                         : changed(before->second, next));
          allocated.insert_or_assign(name, next);
        }
      } else {
        const std::string id = std::to_string(rng.below(10));
        Task next = task(id,
                         {named("n" + std::to_string(rng.below(4)), 80 + rng.below(2)),
                          literal("11.0.0." + std::to_string(1 + rng.below(6)), 80)},
                         {"10.0.0." + std::to_string(1 + rng.below(5)) + ":80"});
        next.state = rng.chance(80) ? TaskState::running : TaskState::killing;
        next.agent_addresses = {ip("11.0.0." + std::to_string(1 + rng.below(8)))};
        const auto before = now.find(id);
        if (before != now.end() && rng.chance(30)) {
          delta.tasks.push_back(removed(before->second));
          now.erase(before);
        } else {
          if (before != now.end() && before->second == next) continue;
          delta.tasks.push_back(before == now.end() ? added(next) : changed(before->second, next));
          now.insert_or_assign(id, next);
        }
      }
      for (const Vip& vip : lived.apply(delta)) told[vip] = lived.desired(vip);
    }
    VipTable fresh;
    fresh.set_node(node);
    ClusterDelta all;
    for (const auto& [id, one] : now) all.tasks.push_back(added(one));
    for (const auto& [name, one] : allocated) all.vips.push_back(added(one));
    for (const auto& [id, one] : agents) all.agents.push_back(added(one));
    fresh.apply(all);
    CHECK(lived.vips() == fresh.vips());
    for (const Vip& vip : fresh.vips()) CHECK(lived.desired(vip) == fresh.desired(vip));
    // Whoever only looked at touched Vips knows the end, too.
    for (const auto& [vip, service] : told) CHECK(service == fresh.desired(vip));
  });
}

}  // namespace
}  // namespace muster::lb
