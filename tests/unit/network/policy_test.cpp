#include "network/core/policy.hpp"

#include <random>
#include <string>

#include <doctest/doctest.h>

#include "network/core/cni.hpp"
#include "tests/support/seeds.hpp"

namespace muster::network {
namespace {

TEST_CASE("invalid policy labels are rejected with the offending text") {
  for (const char* group : {"", "Shop", "1st", "a b", "a,b", "@edge", "*", "audit"}) {
    CAPTURE(group);
    const auto policy = parse_policy(group, "");
    REQUIRE_FALSE(policy.has_value());
    CHECK(policy.error().contains("MUSTER_GROUP"));
  }
  CHECK(parse_policy(std::string(kMaxGroupName, 'a'), "").has_value());
  CHECK_FALSE(parse_policy(std::string(kMaxGroupName + 1, 'a'), "").has_value());
  for (const char* entry :
       {"Web", "web:", ":80", "web:0", "web:65536", "web:90-80", "web:80-", "web/udp",
        "web:80/sctp", "web:80:81", "@all", "10.0.0.300", "10.1.2.3/16", "[web]:80", "[fd00::1",
        "[fd00::1]80", "audit:80", "web;db", "/shop/web"}) {
    CAPTURE(entry);
    const auto policy = parse_policy("shop", std::string{"db, "} + entry);
    REQUIRE_FALSE(policy.has_value());
    CHECK(policy.error().contains(entry));
  }
}

TEST_CASE("policy labels are normalized") {
  const auto policy = parse_policy(
      " shop ",
      "audit,web  web,@edge:80/tcp,\ns:1-9/udp, 10.0.0.1, [fd00::/8]:53-53, fd00::80, *,");
  REQUIRE(policy.has_value());
  CHECK(policy->group == "shop");
  CHECK(allow_label(*policy) ==
        "web, @edge:80, s:1-9/udp, 10.0.0.1/32, [fd00::/8]:53, fd00::80/128, *, audit");
}

TEST_CASE("an entry accepts both protocols in the syntax of port mappings") {
  CHECK(allow_label(*parse_policy("db", "web:80/udp,tcp")) == "web:80/udp, web:80");
  CHECK(allow_label(*parse_policy("db", "web:80/tcp,udp,ops")) == "web:80, web:80/udp, ops");
  CHECK(allow_label(*parse_policy("db", "web:80/udp, tcp")) == "web:80/udp, tcp");
}

TEST_CASE("invalid egress blocks are rejected") {
  for (const char* text :
       {"", "web", "*", "@edge", "10.1.2.3/16", "10.0.0.1:0", "10.0.0.1 except", "10.0.0.1 ops",
        "10.0.0.1 but ops", "10.0.0.1 except Ops", "10.0.0.1, 10.0.0.2", "10.0.0.1 except @nodes",
        "except ops", "10.0.0.1:80/udp,udp", "10.0.0.1:80/udp, tcp",
        "10.0.0.1:80/udp 10.0.0.2:80/tcp", "::ffff:10.0.0.1/128", "[::ffff:0:0/96]:80"}) {
    CAPTURE(text);
    CHECK(parse_egress_entry(text).empty());
  }
}

TEST_CASE("an egress entry with both protocols is a block for each") {
  const std::vector<EgressBlock> blocks = parse_egress_entry("@nodes:80-90/udp,tcp except a, b");
  REQUIRE(blocks.size() == 2);
  CHECK(to_string(blocks[0]) == "@nodes:80-90/udp except a, b");
  CHECK(to_string(blocks[1]) == "@nodes:80-90 except a, b");
}

TEST_CASE("random egress blocks keep their meaning in normal form") {
  testing::for_each_seed(200, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    std::mt19937_64 random{seed};
    const auto pick = [&random](const std::vector<std::string>& words) {
      return words[random() % words.size()];
    };
    const std::string text = pick({"", " ", "\r\n"}) +
                             pick({"10.0.0.0/29", "10.0.0.1", "@nodes", "[fd00::/8]"}) +
                             pick({"", ":80", ":1-9/udp", ":53/tcp", ":53/udp,tcp"}) +
                             pick({"", " except a", "\texcept a,b , c\r"});
    CAPTURE(text);
    const std::vector<EgressBlock> blocks = parse_egress_entry(text);
    REQUIRE(blocks.size() == (!text.contains("udp,tcp") ? 1 : 2));
    for (const EgressBlock& block : blocks) {
      CHECK(parse_egress_entry(to_string(block)) == std::vector{block});
    }
  });
}

TEST_CASE("the number of entries in MUSTER_ALLOW is limited") {
  std::string allow;
  for (std::size_t i = 0; i < kMaxAllowEntries; ++i) allow += " g" + std::to_string(i);
  CHECK(parse_policy("shop", allow).has_value());
  CHECK_FALSE(parse_policy("shop", allow + " more").has_value());
}

TEST_CASE("the verdict names the label that allows a connection") {
  const Policy policy = *parse_policy("db", "web:80-81, @edge:53/udp");
  const std::vector<Prefix> always{*Prefix::parse("10.0.0.0/29")};
  const IpAddress address = *IpAddress::parse("9.0.1.2");
  const auto verdict = [&](const Caller& caller, Protocol protocol, unsigned port) {
    return allowed_by(policy, always, caller, protocol, *Port::from(port)).value_or("denied");
  };
  CHECK(verdict({address, "db"}, Protocol::udp, 1) == "MUSTER_GROUP=db");
  CHECK(verdict({address, "web"}, Protocol::tcp, 81) == "MUSTER_ALLOW entry web:80-81");
  CHECK(verdict({address, "web"}, Protocol::tcp, 82) == "denied");
  CHECK(verdict({address, "web"}, Protocol::udp, 80) == "denied");
  CHECK(verdict({address}, Protocol::tcp, 80) == "denied");
  CHECK(verdict({.address = address, .is_node = true}, Protocol::udp, 53) == "denied");
  CHECK(verdict({.address = address, .is_edge = true}, Protocol::udp, 53) != "denied");
  CHECK(verdict({*IpAddress::parse("10.0.0.7")}, Protocol::tcp, 1).starts_with("policy.always"));
}

TEST_CASE("stored labels that this version cannot parse keep the container closed") {
  const auto file = decode_container_file(
      R"({"version":1,"network":"dcos","container":"c","interface":"eth0","address":"9.0.1.2",)"
      R"("since":0,"group":"db","allow":"*, future!syntax, audit"})");
  REQUIRE(file.has_value());
  CHECK(policy_of(*file) == Policy{.group = "db"});
}

TEST_CASE("other runtimes pass policy labels in args.cni.labels") {
  const std::string label = R"({"key":"MUSTER_GROUP","value":"db"})";
  const auto decode = [](const std::string& labels) {
    return *cni::decode_config(R"({"name":"dcos","args":{"cni":{"labels":[)" + labels + "]}}}");
  };
  CHECK(decode(label).policy == Policy{.group = "db"});
  CHECK_FALSE(decode(label + ',' + label).policy_error.empty());
  CHECK_FALSE(decode(R"({"key":"MUSTER_GROUP","value":7})").policy_error.empty());
}

}  // namespace
}  // namespace muster::network
