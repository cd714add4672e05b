#include <algorithm>
#include <map>
#include <memory>
#include <stdexcept>

#include "base/rng.hpp"
#include "dns/core/listing.hpp"
#include "dns/core/mesos_dns_api.hpp"
#include "dns_support.hpp"
#include "tests/support/seeds.hpp"

using namespace muster;
using namespace muster::dns;
using namespace muster::dns::testing;

TEST_SUITE_BEGIN("dns/catalog");

namespace {

using Lines = std::vector<std::string>;

Task random_task(Rng& rng, int number) {
  Task task = make_task("task." + std::to_string(number),
                        rng.chance(10) ? "$" : "App." + std::to_string(rng.below(6)));
  if (rng.chance(50)) task.discovery_name = "svc" + std::to_string(rng.below(4)) + ".grp";
  if (rng.chance(20)) task.framework_name = "dev.Spark";
  if (rng.chance(20)) task.state = TaskState::staging;
  if (rng.chance(30)) task.health = Health::unhealthy;
  task.agent_id = AgentId{"agent-S" + std::to_string(rng.below(3))};
  task.agent_addresses = {ip("10.0.0." + std::to_string(rng.below(3) + 1))};
  task.addresses = task.agent_addresses;
  if (rng.chance(50)) task.addresses = {ip("9.0.0." + std::to_string(rng.below(20) + 1))};
  if (rng.chance(30)) task.addresses.push_back(ip("fd00::" + std::to_string(rng.below(9) + 1)));
  for (std::uint64_t i = rng.below(3); i > 0; --i) {
    const Port number_of = port(30000 + rng.below(5));
    task.host_ports.push_back(number_of);
    TaskPort with{.name = rng.chance(50) ? "http" : "",
                  .protocol = rng.chance(50) ? "tcp" : "",
                  .number = number_of,
                  .discovery = true,
                  .container_port = {},
                  .endpoints = {},
                  .vips = {}};
    if (rng.chance(70))
      with.endpoints = {{rng.chance(50) ? task.agent_addresses[0] : task.addresses[0], number_of}};
    task.ports.push_back(with);
  }
  return task;
}

// The whole of a snapshot: every name with its octets, which say what is served, and by how many it
// is given.
std::map<std::string, std::string> contents(const ZoneSnapshot& zones) {
  std::map<std::string, std::string> out;
  zones.for_each([&](NodeView node) {
    const std::byte* end = node.data() + sizeof(NodeHead) + node.name().size();
    node.each_set([&](const RecordSet& set) { end = set.end(); });
    out.emplace(node.name(), std::string{reinterpret_cast<const char*>(node.data()),
                                         reinterpret_cast<const char*>(end)});
  });
  CHECK(out.size() == zones.size());
  return out;
}

void check_same(const ZoneSnapshot& a, const ZoneSnapshot& b) {
  const auto one = contents(a);
  const auto other = contents(b);
  for (const auto& [name, octets] : one) {
    const auto found = other.find(name);
    if (found != other.end() && found->second == octets) continue;
    FAIL_CHECK("not the same: " << wire_text(name));
  }
  CHECK(one.size() == other.size());
}

/// A task on `agent` at 172.17.0.2.
Task at_address(const std::string& id, const std::string& app, const std::string& agent) {
  Task task = make_task(id, app);
  task.agent_id = AgentId{agent};
  task.addresses = {ip("172.17.0.2")};
  return task;
}

/// None where the question is left to other servers.
Lines names_of_address(const ZoneSnapshot& zones) {
  constexpr std::string_view kOwner = "2.0.17.172.in-addr.arpa";
  Bytes out(kMaxMessageSize);
  Query query;
  const Answer made = answer(make_query(name(kOwner), type::kPtr, {}), zones, {}, out, query);
  if (made.kind == Answer::Kind::forward) return {};
  Lines names = ask(zones, kOwner, type::kPtr).data(1);
  std::ranges::sort(names);
  return names;
}

template <class Key, class T>
struct Truth {
  std::map<Key, std::shared_ptr<const T>> all;

  void set(std::vector<Change<T>>& changes, const Key& key, std::shared_ptr<const T> value) {
    const auto known = all.find(key);
    std::shared_ptr<const T> before = known == all.end() ? nullptr : known->second;
    if (before == nullptr && value == nullptr) return;
    if (before != nullptr && value != nullptr && *before == *value) return;
    changes.push_back({before, value});
    if (value != nullptr) {
      all[key] = value;
    } else {
      all.erase(key);
    }
  }
};

}  // namespace

TEST_CASE("a domain or alias that is no name is refused at the start") {
  CHECK_THROWS_AS(Catalog{{.domain = "a..b"}}, std::invalid_argument);
  CHECK_THROWS_AS(Catalog{{.domain = ""}}, std::invalid_argument);
  CHECK_THROWS_AS((Catalog{{.aliases = {{"x.example", "no.zone"}}}}), std::invalid_argument);
}

TEST_CASE("names beyond the bound are left out, which is said once for each time they come") {
  ClusterDelta delta = complete_delta();
  const auto add_tasks = [&delta](int from, int to) {
    for (int i = from; i < to; ++i) {
      delta.tasks.push_back(came(make_task("web." + std::to_string(i), "web" + std::to_string(i))));
    }
  };
  Catalog whole{{}};
  add_tasks(0, 10);
  whole.apply(delta);
  const std::size_t names = whole.names();
  Catalog just_enough{{.max_names = names}};
  just_enough.apply(delta);
  CHECK(just_enough.names() == names);
  CHECK(just_enough.take_problems().empty());

  add_tasks(10, 20);
  Catalog catalog{{.max_names = names}};
  const auto zones = catalog.apply(delta);
  CHECK(catalog.names() <= names);
  CHECK(ask(*zones, "web0.marathon.mesos", type::kA).rcode == rcode::kNoError);
  CHECK(ask(*zones, "web19.marathon.mesos", type::kA).rcode == rcode::kNxDomain);
  const auto problems = catalog.take_problems();
  REQUIRE(problems.size() == 1);
  CHECK(problems[0].kind == "dns_full");
  CHECK(problems[0].what.find(std::to_string(names)) != std::string::npos);
  ClusterDelta later;
  later.tasks = {went(*delta.tasks[0].after)};
  catalog.apply(later);
  CHECK(catalog.take_problems().empty());
}

TEST_CASE("a name with more records than a reply takes is named, once, and has all of them") {
  constexpr int kMany = 4500;
  Catalog catalog{{}};
  ClusterDelta delta = complete_delta();
  for (int i = 0; i < kMany; ++i) {
    Agent agent{AgentId{"a-S" + std::to_string(i)}, "", {}, port(5051)};
    agent.addresses = {ip("10.1." + std::to_string(i / 250) + '.' + std::to_string(i % 250))};
    delta.agents.push_back(came(agent));
  }
  const auto zones = catalog.apply(delta);
  auto problems = catalog.take_problems();
  REQUIRE(problems.size() == 1);
  CHECK(problems[0].kind == "dns_records");
  CHECK(problems[0].where == "slave.mesos.");
  const std::string hosts = mesos_dns_api::hosts(*zones, "slave.mesos");
  CHECK(std::count(hosts.begin(), hosts.end(), '{') == kMany);
  CHECK(list_records(*zones, "slave.mesos", 100'000).records.size() >= kMany);
  ClusterDelta one;
  one.agents = {went(*delta.agents[0].after)};
  catalog.apply(one);
  CHECK(catalog.take_problems().empty());
  // Once they fit, and then do not again, it is news.
  ClusterDelta fewer;
  for (int i = 1; i < 1000; ++i) {
    fewer.agents.push_back(went(*delta.agents[static_cast<std::size_t>(i)].after));
  }
  catalog.apply(fewer);
  CHECK(catalog.take_problems().empty());
  catalog.apply(delta);
  CHECK(catalog.take_problems().size() == 1);
}

TEST_CASE("an agent at a loopback address counts only where no agent has another") {
  const auto agent = [](const std::string& id, const char* address) {
    return Agent{AgentId{id}, id + ".example", {ip(address)}, port(5051)};
  };
  const auto task = [](const std::string& id, const std::string& of, const char* address) {
    Task out = make_task(id, id.substr(0, id.find('.')));
    out.agent_id = AgentId{of};
    out.agent_addresses = out.addresses = {ip(address)};
    out.host_ports = {port(31000)};
    return out;
  };
  Catalog catalog{{}};
  ClusterDelta delta = complete_delta();
  delta.agents = {came(agent("a-S0", "127.0.1.1"))};
  delta.tasks = {came(task("web.1", "a-S0", "127.0.1.1")),
                 came(task("solo.1", "a-S0", "127.0.1.1"))};
  delta.masters = {came(Master{{ip("127.0.0.1"), port(5050)}, "m1", true})};
  auto zones = catalog.apply(delta);
  // All of the cluster is on one machine.
  CHECK(ask(*zones, "web.marathon.mesos", type::kA).data(1) == Lines{"127.0.1.1"});
  CHECK(ask(*zones, "_web._tcp.marathon.mesos", type::kSrv).data(1).size() == 1);
  CHECK(catalog.take_problems().empty());

  ClusterDelta another;
  another.agents = {came(agent("a-S1", "10.1.0.2"))};
  another.tasks = {came(task("web.2", "a-S1", "10.1.0.2"))};
  zones = catalog.apply(another);
  for (const char* const owner : {"web.marathon.mesos", "slave.mesos", "web.marathon.slave.mesos",
                                  "web.marathon.agentip.dcos.thisdcos.directory"}) {
    CAPTURE(std::string{owner});
    CHECK(ask(*zones, owner, type::kA).data(1) == Lines{"10.1.0.2"});
  }
  const Reply services = ask(*zones, "_web._tcp.marathon.mesos", type::kSrv);
  CHECK(services.data(1).size() == 1);
  CHECK(services.data(3) == Lines{"10.1.0.2"});
  CHECK(ask(*zones, "solo.marathon.mesos", type::kA).data(1).empty());
  CHECK(ask(*zones, "leader.mesos", type::kA).data(1) == Lines{"127.0.0.1"});  // it has answered
  const auto problems = catalog.take_problems();
  REQUIRE(problems.size() == 1);
  CHECK(problems[0].where.find("a-S0") != std::string::npos);
  CHECK(problems[0].what.find("--ip") != std::string::npos);

  ClusterDelta alone;
  alone.agents = {went(agent("a-S1", "10.1.0.2"))};
  alone.tasks = {went(task("web.2", "a-S1", "10.1.0.2"))};
  zones = catalog.apply(alone);
  CHECK(ask(*zones, "solo.marathon.mesos", type::kA).data(1) == Lines{"127.0.1.1"});
}

TEST_CASE("a record that two tasks give stays until both are gone") {
  Catalog catalog{{}};
  ClusterDelta both = complete_delta();
  both.tasks = {came(make_task("a.1", "web")), came(make_task("a.2", "web"))};
  catalog.apply(both);
  ClusterDelta one;
  one.tasks = {went(make_task("a.1", "web"))};
  CHECK(ask(*catalog.apply(one), "web.marathon.mesos", type::kA).data(1) == Lines{"10.0.0.5"});
  ClusterDelta two;
  two.tasks = {went(make_task("a.2", "web"))};
  const auto zones = catalog.apply(two);
  CHECK(ask(*zones, "web.marathon.mesos", type::kA).rcode == rcode::kNxDomain);
  CHECK(ask(*zones, "marathon.mesos", type::kA).rcode == rcode::kNxDomain);
}

TEST_CASE("the serial moves with a change and only with one") {
  Catalog catalog{{.first_serial = 7}};
  const auto first = catalog.apply(complete_delta());
  CHECK(catalog.apply(complete_delta()) == first);
  ClusterDelta delta;
  delta.tasks = {came(make_task("a.1", "web"))};
  CHECK(catalog.apply(delta)->serial() == first->serial() + 1);
}

TEST_CASE("the serial is the clock's, and what changed twice under one is shown under the next") {
  Catalog catalog{{.first_serial = 100}};
  int number = 0;
  const auto change = [&](std::uint32_t now) {
    ClusterDelta delta;
    delta.tasks = {came(make_task("a." + std::to_string(++number), "web"))};
    catalog.stage(delta, 0, 1);
    return catalog.show(true, now)->serial();
  };
  CHECK(change(100) == 100);
  CHECK_FALSE(catalog.owes_serial());  // nobody is given a zone that is not complete
  CHECK(change(105) == 105);
  CHECK_FALSE(catalog.owes_serial());
  for (int i = 0; i < 50; ++i) CHECK(change(105) == 105);
  CHECK(catalog.owes_serial());
  const auto zones = catalog.snapshot();
  CHECK(catalog.show(true, 105) == zones);
  CHECK(catalog.show(true, 106)->serial() == 106);
  CHECK(contents(*catalog.snapshot()) == contents(*zones));
  CHECK_FALSE(catalog.owes_serial());
  CHECK(catalog.show(true, 107)->serial() == 106);
}

TEST_CASE("with healthy_only a name leaves out who takes no connections, unless all are so") {
  const auto task = [](int number, Health health, bool host_down = false) {
    Task out = make_task("web." + std::to_string(number), "web");
    out.agent_id = AgentId{"a-S" + std::to_string(number)};
    out.agent_addresses = out.addresses = {ip("10.0.0." + std::to_string(number))};
    out.host_ports = {port(31000)};
    out.health = health;
    out.host_down = host_down;
    return out;
  };
  const Task one = task(1, Health::healthy);
  const Task two = task(2, Health::unchecked);
  ClusterDelta delta = complete_delta();
  delta.tasks = {came(one), came(two), came(task(3, Health::pending))};
  Catalog as_mesos{{}};
  CHECK(ask(*as_mesos.apply(delta), "web.marathon.mesos", type::kA).data(1).size() == 3);

  Catalog catalog{{.healthy_only = true}};
  const auto seen = [&](const ClusterDelta& change) {
    const auto zones = catalog.apply(change);
    Lines out = ask(*zones, "web.marathon.mesos", type::kA).data(1);
    const Reply services = ask(*zones, "_web._tcp.marathon.mesos", type::kSrv);
    CHECK(services.data(1).size() == out.size());
    std::ranges::sort(out);
    return out;
  };
  CHECK(seen(delta) == Lines{"10.0.0.1", "10.0.0.2"});
  ClusterDelta change;
  change.tasks = {became(one, task(1, Health::unhealthy))};
  CHECK(seen(change) == Lines{"10.0.0.2"});
  const std::string instance = instance_label("web", one.id, one.agent_id) + ".marathon.mesos";
  CHECK(ask(*catalog.snapshot(), instance, type::kA).data(1) == Lines{"10.0.0.1"});
  change.tasks = {became(two, task(2, Health::unchecked, true))};
  CHECK(seen(change) == Lines{"10.0.0.2"});  // the last resort of a VIP
  change.tasks = {became(task(3, Health::pending), task(3, Health::healthy))};
  CHECK(seen(change) == Lines{"10.0.0.3"});
  change.tasks = {went(task(3, Health::healthy))};
  CHECK(seen(change) == Lines{"10.0.0.2"});
  change.tasks = {went(task(2, Health::unchecked, true))};
  CHECK(seen(change) == Lines{"10.0.0.1"});
}

TEST_CASE("an address that every node gives out, like Docker's, has nobody's name") {
  const Task web = at_address("w.1", "web", "S1");
  const Task db = at_address("d.1", "db", "S2");
  Catalog catalog{{}};
  ClusterDelta both = complete_delta();
  both.tasks = {came(web), came(db)};
  CHECK(names_of_address(*catalog.apply(both)) == Lines{});
  ClusterDelta one;
  one.tasks = {went(db), came(at_address("w.2", "web", "S3"))};
  CHECK(names_of_address(*catalog.apply(one)) == Lines{"web.marathon.mesos."});
}

TEST_CASE("tasks that share a container's address have it as their reverse name, and nobody else") {
  const Lines both{"sidecar.marathon.mesos.", "web.marathon.mesos."};
  Catalog catalog{{}};
  ClusterDelta pod = complete_delta();
  pod.tasks = {came(at_address("w.1", "web", "S1")), came(at_address("s.1", "sidecar", "S1"))};
  CHECK(names_of_address(*catalog.apply(pod)) == both);
  const Task elsewhere = at_address("w.2", "web", "S2");
  ClusterDelta more;
  more.tasks = {came(elsewhere)};
  CHECK(names_of_address(*catalog.apply(more)) == Lines{});
  ClusterDelta less;
  less.tasks = {went(elsewhere)};
  CHECK(names_of_address(*catalog.apply(less)) == both);
}

TEST_CASE("a former snapshot stays as it was") {
  Catalog catalog{{}};
  ClusterDelta delta = complete_delta();
  delta.tasks = {came(make_task("a.1", "web"))};
  const auto before = catalog.apply(delta);
  const auto kept = contents(*before);
  Task moved = make_task("a.1", "web");
  moved.addresses = {ip("10.9.9.9")};
  ClusterDelta change;
  change.tasks = {became(make_task("a.1", "web"), moved)};
  const auto after = catalog.apply(change);
  CHECK(contents(*before) == kept);
  CHECK(ask(*after, "web.marathon.mesos", type::kA).data(1) == Lines{"10.9.9.9"});
}

TEST_CASE("an SRV answer follows its target's address") {
  Catalog catalog{{}};
  ClusterDelta delta = complete_delta();
  // The leader's SRV record does not change when its address does.
  delta.masters = {came(Master{{ip("10.0.0.1"), port(5050)}, "m1", true}),
                   came(Master{{ip("10.0.0.2"), port(5050)}, "m2", false})};
  CHECK(ask(*catalog.apply(delta), "_leader._tcp.mesos", type::kSrv).data(3) == Lines{"10.0.0.1"});
  ClusterDelta change;
  change.masters = {became(Master{{ip("10.0.0.1"), port(5050)}, "m1", true},
                           Master{{ip("10.0.0.1"), port(5050)}, "m1", false}),
                    became(Master{{ip("10.0.0.2"), port(5050)}, "m2", false},
                           Master{{ip("10.0.0.2"), port(5050)}, "m2", true})};
  CHECK(ask(*catalog.apply(change), "_leader._tcp.mesos", type::kSrv).data(3) == Lines{"10.0.0.2"});
}

TEST_CASE("a target's addresses come once, however many of its ports are in the answer") {
  Catalog catalog{{}};
  ClusterDelta delta = complete_delta();
  Task task = make_task("a.1", "web");
  task.host_ports = {port(31000), port(31001)};
  delta.tasks = {came(task), came(make_task("a.2", "web"))};
  for (int round = 0; round < 2; ++round) {  // and again when it is rendered anew
    const Reply reply = ask(*catalog.apply(delta), "_web._tcp.marathon.mesos", type::kSrv);
    CHECK(reply.data(1).size() == 2);
    CHECK(reply.data(3) == Lines{"10.0.0.5"});
    Task moved = task;
    moved.host_ports.push_back(port(31002));
    delta.tasks = {became(task, moved), became(moved, task)};
  }
}

TEST_CASE("changes taken one by one end where a build from nothing does") {
  muster::testing::for_each_seed(20, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Rng rng{seed};
    const bool healthy_only = seed % 2 == 0;
    Catalog stepwise{{.healthy_only = healthy_only, .hash_seed = seed}};
    Truth<int, Task> tasks;
    Truth<int, Agent> agents;
    Truth<int, Framework> frameworks;
    Truth<int, Master> masters;
    Truth<int, VipAllocation> vips;
    for (int round = 0; round < 25; ++round) {
      ClusterDelta delta;
      for (std::uint64_t i = rng.below(8); i > 0; --i) {
        const int key = static_cast<int>(rng.below(25));
        const bool gone = rng.chance(35);
        const auto octet = std::to_string(rng.below(3) + 1);
        tasks.set(delta.tasks, key,
                  gone ? nullptr : std::make_shared<const Task>(random_task(rng, key)));
        const int few = key % 4;
        agents.set(delta.agents, few,
                   gone ? nullptr
                        : std::make_shared<const Agent>(Agent{AgentId{"a-S" + std::to_string(few)},
                                                              "host" + octet + ".example",
                                                              {ip("10.0.0." + octet)},
                                                              port(5051)}));
        frameworks.set(delta.frameworks, few,
                       gone ? nullptr
                            : std::make_shared<const Framework>(
                                  Framework{FrameworkId{std::to_string(few)}, "marathon", "",
                                            Endpoint{ip("10.0.0." + octet), port(8080)}}));
        masters.set(
            delta.masters, few,
            gone ? nullptr
                 : std::make_shared<const Master>(Master{
                       {ip("10.0.1." + std::to_string(few)), port(5050)}, "m", rng.chance(50)}));
        vips.set(delta.vips, few,
                 gone ? nullptr
                      : std::make_shared<const VipAllocation>(
                            VipAllocation{VipName{"v" + std::to_string(few) + ".fw"},
                                          ip("11.0.0." + octet), std::nullopt}));
      }
      // Half of them through stage(), as a large delta goes.
      if (rng.chance(50)) {
        for (std::size_t at = 0; at < Catalog::changes_in(delta); at += 3) {
          stepwise.stage(delta, at, 3);
          if (rng.chance(30)) stepwise.show(false, 1);
        }
        stepwise.show(false, 1);
      } else {
        stepwise.apply(delta);
      }
    }
    ClusterDelta whole;
    const auto all = [](auto& changes, const auto& truth) {
      for (const auto& [key, value] : truth.all) changes.push_back({nullptr, value});
    };
    all(whole.tasks, tasks);
    all(whole.agents, agents);
    all(whole.frameworks, frameworks);
    all(whole.masters, masters);
    all(whole.vips, vips);
    Catalog fresh{{.healthy_only = healthy_only, .hash_seed = seed + 1}};
    fresh.apply(whole);
    check_same(*stepwise.snapshot(), *fresh.snapshot());
    CHECK(stepwise.records() == fresh.records());
    // And when all goes, nothing of it stays.
    ClusterDelta nothing;
    const auto none = [](auto& changes, const auto& truth) {
      for (const auto& [key, value] : truth.all) changes.push_back({value, nullptr});
    };
    none(nothing.tasks, tasks);
    none(nothing.agents, agents);
    none(nothing.frameworks, frameworks);
    none(nothing.masters, masters);
    none(nothing.vips, vips);
    check_same(*stepwise.apply(nothing), *Catalog{{.healthy_only = healthy_only}}.snapshot());
  });
}

TEST_CASE("the table finds every name through growing and shrinking") {
  Catalog catalog{{.hash_seed = 3}};
  constexpr int kTasks = 600;
  ClusterDelta delta = complete_delta();
  for (int i = 0; i < kTasks; ++i) {
    delta.tasks.push_back(came(make_task("t." + std::to_string(i), "n" + std::to_string(i))));
  }
  catalog.apply(delta);
  CHECK(catalog.names() > kTasks * 5);
  for (int i = 0; i < kTasks; ++i) {
    REQUIRE(ask(*catalog.snapshot(), "n" + std::to_string(i) + ".marathon.mesos", type::kA).rcode ==
            rcode::kNoError);
  }
  ClusterDelta half;
  for (int i = 0; i < kTasks; i += 2) {
    half.tasks.push_back(went(make_task("t." + std::to_string(i), "n" + std::to_string(i))));
  }
  catalog.apply(half);
  for (int i = 0; i < kTasks; ++i) {
    REQUIRE(ask(*catalog.snapshot(), "n" + std::to_string(i) + ".marathon.mesos", type::kA).rcode ==
            (i % 2 == 0 ? rcode::kNxDomain : rcode::kNoError));
  }
}

TEST_SUITE_END();
