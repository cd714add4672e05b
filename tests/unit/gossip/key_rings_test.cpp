#include "gossip/core/key_rings.hpp"

#include <string>
#include <vector>

#include <doctest/doctest.h>

namespace muster::gossip {
namespace {

Member node(unsigned number, MemberStatus status, const std::string& keys) {
  Member member;
  member.id = NodeId{std::to_string(number)};
  member.status = status;
  member.endpoints = {*Endpoint::parse("10.0.0." + std::to_string(number) + ":61420")};
  if (!keys.empty()) member.metadata.emplace(kKeysTag, keys);
  return member;
}

std::string describe(const KeyRings& rings) {
  std::string text;
  for (const KeyUse& use : rings.keys) {
    text += use.id +
            (use.is_local_primary ? " primary"
             : use.is_local       ? " local"
                                  : "") +
            ' ' + std::to_string(use.installed_on) + '/' + std::to_string(use.primary_on) + "; ";
  }
  for (const AbsentRing& absent : rings.absent) {
    text += absent.node + ' ' + std::string{to_string(absent.status)};
    for (const std::string& key : absent.keys) text += ' ' + key;
    text += "; ";
  }
  return text;
}

TEST_CASE("keys are counted on live nodes, and nodes that are down are listed with their keys") {
  using enum MemberStatus;
  const std::vector<Member> members{node(1, alive, "new,old"), node(2, alive, "old,new"),
                                    node(3, left, "new,old"),  node(4, host_down, "old"),
                                    node(5, alive, ""),        node(6, left, "")};
  CHECK(describe(key_rings({"new", "old"}, members)) ==
        "new primary 2/1; old local 2/1; 10.0.0.4:61420 host_down old; 10.0.0.3:61420 left new "
        "old; ");
  CHECK(describe(key_rings({}, {})) == "");
}

TEST_CASE("a truncated list of absent nodes starts with those that have other keys") {
  std::vector<Member> members;
  members.reserve(300);
  for (unsigned i = 0; i < 300; ++i) {
    members.push_back(node(i % 250 + 1, MemberStatus::left, i == 299 ? "old" : "new"));
  }
  const KeyRings rings = key_rings({"new"}, members);
  REQUIRE(rings.absent.size() == KeyRings::kMaxAbsent);
  CHECK(rings.absent.front().keys == std::vector<std::string>{"old"});
}

}  // namespace
}  // namespace muster::gossip
