#include "cluster/core/watch.hpp"

#include <string>
#include <vector>

#include <doctest/doctest.h>

namespace muster::cluster {
namespace {

constexpr TimePoint kStart{Duration{1'000'000}};
constexpr TimePoint kSettled = kStart + Watch::kListen;

Member member_with(const std::string& id, const std::string& marathon,
                   MemberStatus status = MemberStatus::alive) {
  Member out;
  out.id = NodeId{id};
  out.status = status;
  if (!marathon.empty()) out.metadata.emplace(kMarathonKey, marathon);
  return out;
}

bool decide(Watch& watch, std::span<const Member> members, const Watch::Inputs& inputs,
            TimePoint now) {
  watch.set_members(members);
  return watch.decide(inputs, now);
}

}  // namespace

TEST_CASE(
    "the watcher is the publisher if eligible, else the current watcher, else the smallest ID") {
  Watch watch{NodeId{"b"}, kStart};
  const std::vector<Member> members{member_with("a", "yes"), member_with("b", "yes"),
                                    member_with("c", "yes"), member_with("d", "")};
  const auto is_elected = [&](const char* publisher, const char* watcher) {
    return decide(watch, members, {NodeId{publisher}, NodeId{watcher}, true}, kSettled);
  };
  CHECK(is_elected("b", "c"));
  CHECK_FALSE(is_elected("c", "b"));
  CHECK(is_elected("d", "b"));  // d is not configured for Marathon
  CHECK_FALSE(is_elected("", "c"));
  CHECK_FALSE(is_elected("", ""));
  CHECK(decide(
      watch, std::vector{member_with("a", "yes", MemberStatus::host_down), member_with("c", "yes")},
      {}, kSettled));
}

TEST_CASE("a new node waits for other nodes before it becomes the watcher") {
  Watch watch{NodeId{"a"}, kStart};
  CHECK_FALSE(decide(watch, {}, {}, kStart));
  CHECK(decide(watch, {}, {}, kSettled));
}

TEST_CASE("a watcher that cannot reach Marathon steps down, and retries later") {
  Watch watch{NodeId{"a"}, kStart};
  const std::vector others{member_with("b", "yes")};
  TimePoint now = kSettled;
  CHECK(decide(watch, others, {}, now));
  CHECK(decide(watch, others, {}, now));
  now += Watch::kPatience;
  CHECK_FALSE(decide(watch, others, {}, now));
  CHECK(watch.tag_value() == "no");
  // The other node cannot reach Marathon either.
  CHECK(decide(watch, std::vector{member_with("b", "no")}, {}, now));
  CHECK_FALSE(decide(watch, others, {}, now));
  now += Watch::kTryAgain;
  CHECK(decide(watch, others, {}, now));
  CHECK(watch.tag_value() == "yes");
}

TEST_CASE("a node is eligible again as soon as Marathon responds") {
  Watch watch{NodeId{"a"}, kStart};
  TimePoint now = kSettled;
  for (int i = 0; i < 2; ++i) decide(watch, {}, {}, now);
  now += Watch::kPatience;
  CHECK(decide(watch, {}, {}, now));  // the only candidate stays the watcher
  CHECK(watch.tag_value() == "no");
  decide(watch, {}, {{}, {}, true}, now);
  CHECK(watch.tag_value() == "yes");
}

}  // namespace muster::cluster
