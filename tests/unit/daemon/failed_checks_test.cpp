#include "daemon/queries/failed_checks.hpp"

#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "tests/unit/daemon/message_checks.hpp"

namespace muster::daemon {
namespace {

std::vector<Member> two_members(MemberStatus second, const std::string& second_port = "7000") {
  std::vector<Member> members(2);
  members[0].endpoints = {*Endpoint::parse("10.0.0.1:7000")};
  members[1].endpoints = {*Endpoint::parse("10.0.0.2:" + second_port)};
  members[1].status = second;
  return members;
}

FailedCheck failed_check(const std::string& what, const std::string& why = "timed out") {
  return {"10.0.0.1", what, what == "tcp" ? "10.0.0.2:7000" : "10.0.0.2", why};
}

TEST_CASE("a node that is down is one failure, not one for each path") {
  for (const auto status : {MemberStatus::host_down, MemberStatus::daemon_down}) {
    const bool host_down = status == MemberStatus::host_down;
    const auto checks =
        explain_failures({failed_check("tcp", host_down ? "timed out" : "Connection refused"),
                          failed_check("udp"), failed_check("answer")},
                         two_members(status));
    REQUIRE(checks.size() == 1);
    CHECK(checks[0].what == "answer");
    testing::check_mentions(checks[0].remedy, {"10.0.0.2", host_down ? "host" : "muster"});
  }
}

TEST_CASE("a refusal by a node whose daemon is alive is reported as a firewall") {
  const auto checks = explain_failures({failed_check("tcp", "Connection refused")},
                                       two_members(MemberStatus::alive));
  REQUIRE(checks.size() == 1);
  testing::check_mentions(checks[0].remedy, {"TCP", "10.0.0.1", "10.0.0.2:7000"});
}

TEST_CASE("blocked UDP is reported with the configured gossip ports") {
  const auto checks = explain_failures({failed_check("udp"), failed_check("answer")},
                                       two_members(MemberStatus::daemon_down, "7001"));
  REQUIRE(checks.size() == 2);
  testing::check_mentions(checks[0].remedy, {"7000", "7001"});
  CHECK(!checks[0].remedy.contains("61420"));
}

}  // namespace
}  // namespace muster::daemon
