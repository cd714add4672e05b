#include "cluster/core/subnets.hpp"

#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "base/rng.hpp"
#include "samples.hpp"

using namespace muster;
using namespace muster::cluster;
using namespace muster::testing;

namespace {

constexpr TimePoint kStart{Duration{1'000'000}};
constexpr TimePoint kReady = kStart + Subnets::kListen;
constexpr std::int64_t kWall = 1'800'000'000;

ContainerNetwork network(const std::string& subnet = "9.0.0.0/8") {
  return {"dcos", *Prefix::parse(subnet), Prefix::parse("fd01:b::/64"), false};
}

Member member(const std::string& id, const std::string& address, unsigned subnets = 1) {
  Member out;
  out.id = NodeId{id};
  out.metadata = to_metadata({.address = ip(address),
                              .mtu = 1500,
                              .port = 64000,
                              .networks = {{"dcos", settings_of(network()), subnets, 0}}});
  return out;
}

/// The node "a", which is the publisher and therefore the allocator.
struct AllocatorNode {
  explicit AllocatorNode(const std::string& subnet = "9.0.0.0/8")
      : subnets{{network(subnet)}, kStart} {
    subnets.set_self(NodeId{"a"}, true);
  }
  void decide(TimePoint now = kReady, std::int64_t wall = kWall) {
    subnets.decide({.members = members,
                    .publisher = NodeId{"a"},
                    .may_write = [](const Member&) { return true; },
                    .has_agent = [this](const IpAddress& at) { return agents.contains(at); }},
                   now, wall);
  }
  std::string subnets_of(const std::string& address) const {
    std::string out;
    for (const auto& [key, record] : subnets.all()) {
      if (record.node == ip(address)) out += key.subnet.to_string() + ' ';
    }
    return out;
  }
  std::vector<Member> members{member("a", "10.1.2.3")};
  std::set<IpAddress> agents;
  Subnets subnets;
};

RecordWrite subnet_write(const std::string& writer, const std::string& subnet,
                         const std::string& node, std::int64_t since) {
  return {{ShardKind::networks, AgentId{writer}},
          record_key(SubnetKey{"dcos", *Prefix::parse(subnet)}),
          *encode(SubnetRecord{ip(node), since, std::nullopt})};
}

}  // namespace

TEST_SUITE_BEGIN("cluster/core/subnets");

TEST_CASE("subnet records round-trip, and invalid ones are rejected") {
  const SubnetKey key{"dcos", *Prefix::parse("9.2.3.0/24")};
  CHECK(parse_subnet_key(record_key(key)) == key);
  for (const char* id : {"", "dcos", "/9.2.3.0/24", "dcos/9.2.3.0", "dcos/9.2.0.0/16",
                         "dcos/fd::/24", "dcos/9.2.3.1/24"}) {
    CAPTURE(id);
    CHECK_FALSE(parse_subnet_key({RecordKind::subnet, id}).has_value());
  }
  for (const SubnetRecord& record :
       {SubnetRecord{ip("10.0.0.1"), 7, std::nullopt}, SubnetRecord{ip("fd00::1"), 7, 9},
        SubnetRecord{ip("10.0.0.1"), 0, {}, 0x70B3D5800002}}) {
    CHECK(*decode_subnet(*encode(record)) == record);
  }
  CHECK(decode_subnet({}).error() == DecodeError::truncated);
  CHECK(decode_subnet(*encode(SubnetRecord{ip("0.0.0.0"), 7, {}})).error() ==
        DecodeError::bad_value);
}

TEST_CASE("a member's network metadata round-trips, and invalid values are ignored") {
  const NetworkPart part{.address = ip("fd00::5"),
                         .mtu = 9000,
                         .port = 64000,
                         .networks = {{"dcos", 0xFFFFFFFF, 8, 2000}, {"a-longer.name", 0, 1, 0}}};
  Member at;
  at.metadata = to_metadata(part);
  CHECK(network_part(at) == part);
  for (const auto& [key, text] : at.metadata) CHECK(text.size() <= 128);
  for (const char* text : {"", "10.0.0.1", "10.0.0.1 x 1", "10.0.0.1 70000 1", "0.0.0.0 1500 1"}) {
    CAPTURE(text);
    at.metadata[std::string{kNetworkKey}] = text;
    CHECK_FALSE(network_part(at).has_value());
  }
  at.metadata = to_metadata(part);
  at.metadata[std::string{kNetworksKey}] = "dcos:x:1:1 other:1:1:1 other:2:2:2 :1:1:1";
  CHECK(network_part(at)->networks.size() == 1);
}

TEST_CASE("a node's subnet is derived from its address, regardless of join order") {
  AllocatorNode node;
  node.decide(kStart);
  CHECK(node.subnets.all().empty());  // still waiting for existing allocations
  node.members.push_back(member("b", "10.1.0.7"));
  node.decide();
  CHECK(node.subnets_of("10.1.2.3") == "9.2.3.0/24 ");
  CHECK(node.subnets_of("10.1.0.7") == "9.0.7.0/24 ");
  CHECK(subnet6_of(*network().subnet6, *Prefix::parse("9.2.3.0/24")).to_string() ==
        "fd01:b:0:0:203::/80");
  // 10.9.2.3 maps to the same subnet, so it gets one from the other half of the range.
  node.members.push_back(member("c", "10.9.2.3"));
  node.decide();
  CHECK(node.subnets_of("10.9.2.3") == "9.130.3.0/24 ");
}

TEST_CASE("a node can request more subnets, and an exhausted network is reported") {
  AllocatorNode node{"9.1.0.0/22"};
  node.members = {member("a", "10.0.0.1", 3)};
  node.decide();
  CHECK(node.subnets_of("10.0.0.1") == "9.1.0.0/24 9.1.1.0/24 9.1.3.0/24 ");
  CHECK(node.subnets.full().empty());
  node.members.push_back(member("b", "10.0.0.2"));
  node.members.push_back(member("c", "10.0.0.3"));
  node.decide();
  CHECK(node.subnets_of("10.0.0.2") == "9.1.2.0/24 ");
  CHECK(node.subnets_of("10.0.0.3").empty());
  CHECK(node.subnets.full().contains("dcos"));
}

TEST_CASE("a departed node's subnet stays reserved for a day after Mesos loses its agent") {
  AllocatorNode node;
  node.members.push_back(member("b", "10.1.0.7"));
  node.decide();
  node.members.back().status = MemberStatus::daemon_down;
  node.decide(kReady, kWall + 10 * Subnets::kKeptSeconds);
  CHECK(node.subnets_of("10.1.0.7") == "9.0.7.0/24 ");
  node.members.pop_back();
  node.agents = {ip("10.1.0.7")};
  std::int64_t wall = kWall + 20 * Subnets::kKeptSeconds;
  node.decide(kReady, wall);
  node.decide(kReady, wall += 2 * Subnets::kKeptSeconds);
  CHECK(node.subnets_of("10.1.0.7") == "9.0.7.0/24 ");
  node.agents.clear();
  node.decide(kReady, wall);
  node.decide(kReady, wall + Subnets::kKeptSeconds - 1);
  CHECK(node.subnets_of("10.1.0.7") == "9.0.7.0/24 ");
  node.decide(kReady, wall + Subnets::kKeptSeconds);
  CHECK(node.subnets_of("10.1.0.7").empty());
}

TEST_CASE("in a conflict, the older allocation wins and the other node gets a new subnet") {
  AllocatorNode node;
  node.members.push_back(member("b", "10.9.2.3"));
  node.decide();
  CHECK(node.subnets_of("10.1.2.3") == "9.2.3.0/24 ");
  node.subnets.receive(std::vector{subnet_write("z", "9.2.3.0/24", "10.9.2.3", kWall - 5)});
  node.decide();
  CHECK(node.subnets_of("10.9.2.3").starts_with("9.2.3.0/24 "));
  CHECK(node.subnets_of("10.1.2.3") == "9.130.4.0/24 ");
}

TEST_CASE("a deleted record stays in effect for a minute, or indefinitely if no record is left") {
  AllocatorNode node;
  node.members = {member("z", "10.0.0.9")};  // this node does not participate in the network
  const auto row = subnet_write("z", "9.0.9.0/24", "10.0.0.9", kWall);
  const auto other = subnet_write("z", "9.0.8.0/24", "10.0.0.8", kWall);
  node.subnets.receive(std::vector{row, other});
  node.decide();
  CHECK(node.subnets_of("10.0.0.8") == "9.0.8.0/24 ");
  node.subnets.receive(std::vector{RecordWrite{other.shard, other.key, std::nullopt}});
  node.decide();
  CHECK(node.subnets_of("10.0.0.8") == "9.0.8.0/24 ");
  node.decide(kReady + Subnets::kForget);
  CHECK(node.subnets_of("10.0.0.8").empty());
  node.subnets.receive(std::vector{RecordWrite{row.shard, row.key, std::nullopt}});
  node.decide(kReady + 2 * Subnets::kForget);
  node.decide(kReady + 9 * Subnets::kForget);
  CHECK(node.subnets_of("10.0.0.9") == "9.0.9.0/24 ");
}

TEST_CASE("a node without gossip allocates its own subnet immediately") {
  Subnets alone{{network()}, kStart};
  Member self = member("", "10.0.0.1");
  alone.decide({.members = {&self, 1},
                .publisher = {},
                .may_write = [](const Member&) { return false; },
                .has_agent = [](const IpAddress&) { return false; }},
               kStart, kWall);
  CHECK(alone.all().size() == 1);
  CHECK(alone.take_own().empty());
}

TEST_CASE("DC/OS's allocations are imported, and nothing is allocated before the import") {
  AllocatorNode node;
  node.subnets.set_adopts(true);
  node.members.push_back(member("b", "10.1.0.7"));
  node.decide();
  CHECK(node.subnets.all().empty());

  const SubnetKey key{"dcos", *Prefix::parse("9.0.0.0/24")};
  const SubnetKey other{"dcos", *Prefix::parse("9.0.1.0/24")};
  node.agents = {ip("10.1.0.7"), ip("10.1.0.8")};  // one of them does not run muster
  node.subnets.adopt({{key, {ip("10.1.0.7"), 0, {}, 7}}, {other, {ip("10.1.0.8"), 0, {}, 8}}});
  node.decide();
  CHECK(node.subnets_of("10.1.0.7") == "9.0.0.0/24 ");
  CHECK(node.subnets_of("10.1.0.8") == "9.0.1.0/24 ");
  CHECK(node.subnets.all().at(key).mac == 7);
  // DC/OS allocates from the low end, so muster uses the upper half.
  CHECK(node.subnets_of("10.1.2.3") == "9.130.3.0/24 ");
  CHECK(node.subnets.conflicts().empty());
  node.members.push_back(member("z", "10.1.200.3"));
  node.decide();
  CHECK(node.subnets_of("10.1.200.3") == "9.200.3.0/24 ");

  const SubnetKey taken{"dcos", *Prefix::parse("9.130.3.0/24")};
  node.subnets.adopt({{taken, {ip("10.1.0.9"), 0, {}, 9}}});
  node.decide();
  CHECK(node.subnets_of("10.1.2.3") == "9.130.3.0/24 ");
  CHECK(node.subnets.conflicts() == std::set{taken});
}

TEST_CASE("saved allocations round-trip, and a corrupt file yields none") {
  AllocatorNode node;
  node.members.push_back(member("b", "10.1.0.7"));
  node.decide();
  std::vector<std::byte> saved = save_subnets(node.subnets.all());
  CHECK(load_subnets(saved) == node.subnets.all());
  saved[saved.size() / 2] ^= std::byte{1};
  CHECK(load_subnets(saved).empty());
  CHECK(load_subnets({}).empty());
}

TEST_CASE("corrupt records do not disturb the allocator") {
  AllocatorNode node;
  Rng rng{17};
  for (int i = 0; i < 2000; ++i) {
    RecordWrite write = subnet_write("z", "9.0.9.0/24", "10.0.0.9", kWall);
    for (int n = 0; n < 3; ++n) {
      (*write.value)[rng.below(write.value->size())] = static_cast<std::byte>(rng.next());
    }
    if (rng.chance(30)) write.value->resize(rng.below(write.value->size()));
    if (rng.chance(30)) write.key.id.resize(rng.below(write.key.id.size()));
    node.subnets.receive(std::vector{write});
    node.decide();
  }
  CHECK(node.subnets_of("10.1.2.3") != "");
}

TEST_SUITE_END();
