#include "lb/core/forward.hpp"

#include <doctest/doctest.h>

#include "tests/support/lb_samples.hpp"

namespace muster::lb::forward {
namespace {

using namespace testing;

const std::optional<Prefix> kV4 = Prefix::parse("11.0.0.0/8");
const std::optional<Prefix> kV6 = Prefix::parse("fd01:c::/64");

Applied balanced() {
  return {.selector = Selector{Policy::random, 1, 0}, .refuses = false, .slots = {}};
}

Table table_of(Kind kind, std::map<std::string, Chain> chains) {
  return {kind, "filter", std::move(chains)};
}
Chain base(bool policy_drops) {
  Chain chain;
  chain.on_forward = true;
  chain.policy_drops = policy_drops;
  return chain;
}

std::vector<std::string> notes(const std::vector<Accepted>& all) {
  std::vector<std::string> texts;
  for (const Accepted& accepted : all) texts.push_back(note_of("muster", accepted));
  return texts;
}

TEST_CASE("what is accepted is the ranges, and what is served outside of them") {
  AppliedTable served;
  served[tcp("11.0.0.1:80")] = balanced();
  served[tcp("11.255.255.255:65535")] = balanced();
  served[tcp("10.1.2.3:80")] = balanced();
  served[tcp("12.0.0.0:80")] = balanced();
  served[tcp("[fd01:c::7]:80")] = balanced();
  served[tcp("[fd01:d::7]:80")] = balanced();
  served[udp("10.1.2.3:53")] = balanced();
  served[udp("10.1.2.4:53")] = {.selector = {}, .refuses = true, .slots = {}};
  const auto acceptance = accept(kV4, kV6, served);
  CHECK(notes(acceptance.all) ==
        std::vector<std::string>{"muster: VIPs 11.0.0.0/8", "muster: VIPs fd01:c::/64",
                                 "muster: VIP tcp/10.1.2.3:80", "muster: VIP tcp/12.0.0.0:80",
                                 "muster: VIP tcp/[fd01:d::7]:80", "muster: VIP udp/10.1.2.3:53"});
  CHECK(acceptance.beyond == 0);
}

TEST_CASE("of VIPs outside the ranges so many are accepted, and the rest is counted") {
  AppliedTable served;
  for (std::size_t i = 0; i < kMaxServices + 3; ++i) {
    served[tcp("10.1.0." + std::to_string(i) + ":80")] = balanced();
  }
  const auto acceptance = accept(kV4, {}, served);
  CHECK(acceptance.all.size() == 1 + kMaxServices);
  CHECK(acceptance.beyond == 3);
  CHECK(acceptance.outside.restricted_vips.size() == kMaxServices + 3);
}

TEST_CASE("what containers open is accepted as well as what is opened to them") {
  auto acceptance = accept(kV4, {}, {});
  acceptance.translated = true;
  accept_containers({}, acceptance);
  CHECK(acceptance.translated);
  const std::vector networks{*Prefix::parse("9.0.0.0/8")};
  accept_containers({.ranges = networks}, acceptance);
  CHECK_FALSE(acceptance.translated);
  CHECK(notes(acceptance.all) ==
        std::vector<std::string>{
            "muster: VIPs 11.0.0.0/8", "muster: containers 9.0.0.0/8 and their host ports",
            "muster: from containers 9.0.0.0/8", "muster: from containers 9.0.0.0/8 to this node"});
  for (const std::string& note : notes(acceptance.all)) CHECK(is_note("muster", note));
}

TEST_CASE("notes are told from other people's comments") {
  CHECK(is_note("muster", "muster: VIPs 11.0.0.0/8"));
  CHECK(is_note("muster", "muster: VIP tcp/10.1.2.3:80"));
  for (const char* other : {"", "muster", "muster2: VIPs 11.0.0.0/8", "musters: VIP", "VIPs"}) {
    CAPTURE(other);
    CHECK_FALSE(is_note("muster", other));
  }
}

TEST_CASE("rules stand where something can be dropped, and nowhere else") {
  const auto acceptance = accept(kV4, kV6, {});
  Chain dropping;
  dropping.drops = true;
  Chain rejecting = dropping;
  rejecting.drops_rest = true;
  const auto jumping = [](const char* to, bool always) {
    Chain chain = base(false);
    chain.jumps.insert(to);
    if (always) chain.jumps_always.insert(to);
    return chain;
  };
  Chain loop;  // no kernel would have it
  loop.jumps.insert("FORWARD");
  Chain elsewhere;
  elsewhere.policy_drops = true;
  struct Row {
    const char* what;
    std::map<std::string, Chain> chains;
    bool stands;
    bool drops_by_default;
  };
  for (const Row& row : {
           Row{"no chain", {}, false, false},
           Row{"accepts all", {{"FORWARD", base(false)}}, false, false},
           Row{"policy", {{"FORWARD", base(true)}}, true, true},
           Row{"a jump to some drop",
               {{"FORWARD", jumping("x", true)}, {"x", dropping}},
               true,
               false},
           Row{"a jump to the last word",
               {{"FORWARD", jumping("x", true)}, {"x", rejecting}},
               true,
               true},
           Row{"a jump of some to it",
               {{"FORWARD", jumping("x", false)}, {"x", rejecting}},
               true,
               false},
           Row{"a jump to nowhere", {{"FORWARD", jumping("x", true)}}, false, false},
           Row{"a loop", {{"FORWARD", jumping("x", true)}, {"x", loop}}, false, false},
           Row{"a drop that nobody comes to",
               {{"FORWARD", base(false)}, {"x", rejecting}},
               false,
               false},
       }) {
    CAPTURE(row.what);
    const std::vector<Table> tables{table_of(Kind::ip, row.chains)};
    const Plan with = plan(tables, acceptance, "muster");
    CHECK(with.standing.size() == (row.stands ? 1 : 0));
    CHECK(with.edits.size() == (row.stands ? 1 : 0));
    CHECK(with.dropping.empty());
    const Plan without = plan(tables, {}, "muster");
    CHECK(without.edits.empty());
    CHECK(without.dropping.size() == (row.drops_by_default ? 1 : 0));
  }
}

TEST_CASE("a chain that accepts what is translated cannot drop it, whatever it says then") {
  Chain like_firewalld = base(false);
  like_firewalld.drops = like_firewalld.drops_rest = like_firewalld.accepts_translated = true;
  const std::vector<Table> tables{table_of(Kind::inet, {{"filter_FORWARD", like_firewalld}})};
  for (const bool asked : {true, false}) {
    CAPTURE(asked);
    Acceptance acceptance = asked ? accept(kV4, kV6, {}) : Acceptance{};
    const Plan with_ipvs = plan(tables, acceptance, "muster");
    CHECK(with_ipvs.standing.size() == (asked ? 1 : 0));
    CHECK(with_ipvs.dropping.size() == (asked ? 0 : 1));
    acceptance.translated = true;
    const Plan with_nft = plan(tables, acceptance, "muster");
    CHECK(with_nft.standing.empty());
    CHECK(with_nft.dropping.empty());
  }
}

TEST_CASE("each family of tables gets the rules it can hold") {
  const auto acceptance = accept(kV4, kV6, {});
  const auto added = [&](Kind kind) {
    const Plan made = plan({table_of(kind, {{"FORWARD", base(true)}})}, acceptance, "muster");
    REQUIRE(made.edits.size() == 1);
    return notes(made.edits[0].add).size();
  };
  CHECK(added(Kind::ip) == 1);
  CHECK(added(Kind::ip6) == 1);
  CHECK(added(Kind::inet) == 2);
  const Plan none =
      plan({table_of(Kind::ip6, {{"FORWARD", base(true)}})}, accept(kV4, {}, {}), "muster");
  CHECK(none.edits.empty());
  CHECK(none.dropping.size() == 1);
}

/// Returns Docker's filter table. `first_jump` is DOCKER-FORWARD since Docker 28, and DOCKER
/// before.
Table docker_table(bool policy_drops, const std::string& first_jump) {
  Chain dropping;
  dropping.drops = true;
  Chain forward = base(policy_drops);
  forward.jumps = {"DOCKER-USER", "DOCKER-ISOLATION-STAGE-2", first_jump};
  forward.last_docker_jump = 1;
  return table_of(Kind::ip, {{"FORWARD", forward},
                             {"DOCKER", {}},
                             {"DOCKER-USER", {}},
                             {"DOCKER-ISOLATION-STAGE-2", dropping}});
}

TEST_CASE("Docker's chains get exemptions, and DOCKER-USER gets no rule") {
  auto acceptance = accept(kV4, {}, {});
  accept_containers({.ranges = {*Prefix::parse("9.0.0.0/8")}}, acceptance);
  using Ways = std::map<std::string, std::vector<Way>>;
  const auto added = [&acceptance](const Table& table) {
    Ways ways;
    for (const Edit& edit : plan({table}, acceptance, "muster").edits) {
      for (const Accepted& rule : edit.add) {
        CHECK(is_note("muster", note_of("muster", rule)));
        ways[edit.chain].push_back(rule.way);
      }
    }
    return ways;
  };
  Ways expected{
      {"FORWARD", {Way::to_vips, Way::to_containers, Way::from_containers}},
      {"DOCKER", {Way::to_vips}},
      {"DOCKER-ISOLATION-STAGE-2", {Way::to_vips, Way::to_containers, Way::to_published_ports}}};
  CHECK(added(docker_table(true, "DOCKER-FORWARD")) == expected);
  CHECK(added(docker_table(false, "DOCKER")) == expected);
  expected["DOCKER"].push_back(Way::to_other_bridges);
  CHECK(added(docker_table(true, "DOCKER")) == expected);
}

TEST_CASE("rules leave DOCKER-USER, and misplaced rules are inserted again") {
  const std::string note = "muster: VIPs 11.0.0.0/8";
  Table table = docker_table(true, "DOCKER");
  std::uint64_t handle = 1;
  for (auto& entry : table.chains) entry.second.ours = {{note, ++handle}};
  table.chains["FORWARD"].misplaced = {handle};
  table.chains[kDockerIsolationChain].ours.emplace("muster: from containers to published ports", 1);
  const auto edits = plan({table}, accept(kV4, {}, {}), "muster").edits;
  REQUIRE(edits.size() == 2);
  CHECK(edits[0].chain == "DOCKER-USER");
  CHECK(edits[0].add.empty());
  CHECK(edits[0].remove.size() == 1);
  CHECK(notes(edits[1].add) == std::vector{note});
  CHECK(edits[1].remove == std::vector{handle});
}

TEST_CASE("what is there stays, copies and what is not wanted any more go") {
  const auto acceptance = accept(kV4, {}, {});
  Chain chain = base(true);
  chain.ours = {{"muster: VIPs 11.0.0.0/8", 5}};
  CHECK(plan({table_of(Kind::ip, {{"FORWARD", chain}})}, acceptance, "muster").edits.empty());
  chain.ours = {{"muster: VIPs 11.0.0.0/8", 5},
                {"muster: VIPs 11.0.0.0/8", 6},
                {"muster: VIP tcp/10.1.2.3:80", 7}};
  const Plan made = plan({table_of(Kind::ip, {{"FORWARD", chain}})}, acceptance, "muster");
  REQUIRE(made.edits.size() == 1);
  CHECK(made.edits[0].add.empty());
  CHECK(std::set<std::uint64_t>(made.edits[0].remove.begin(), made.edits[0].remove.end()) ==
        std::set<std::uint64_t>{6, 7});
  // Switched off, or nothing to drop any more: all of them go, from wherever they are.
  chain.policy_drops = false;
  Chain other;
  other.ours = {{"muster: VIPs 11.0.0.0/8", 9}};
  const std::vector<Table> tables{table_of(Kind::ip, {{"FORWARD", chain}, {"other", other}})};
  CHECK(plan(tables, acceptance, "muster").edits.size() == 2);
  CHECK(plan(tables, {}, "muster").edits.size() == 2);
}

TEST_CASE("more chains than there is room for are left, and said to drop") {
  std::map<std::string, Chain> chains;
  for (std::size_t i = 0; i < kMaxChains + 2; ++i) {
    chains["chain" + std::to_string(i)] = base(true);
  }
  const Plan made = plan({table_of(Kind::ip, chains)}, accept(kV4, {}, {}), "muster");
  CHECK(made.standing.size() == kMaxChains);
  CHECK(made.edits.size() == kMaxChains);
  CHECK(made.dropping.size() == 2);
  CHECK(made.beyond == 2);
}

}  // namespace
}  // namespace muster::lb::forward
