#include <chrono>
#include <string>

#include <doctest/doctest.h>

#include "base/text.hpp"
#include "daemon/gossip/gossip_health.hpp"

namespace muster::daemon {
namespace {

using std::chrono::seconds;

std::string gossip_gate_reasons(const GossipHealth& gossip) {
  HealthReport report;
  check_gossip(gossip, report);
  return join(report.gate_reasons(), "; ");
}

TEST_CASE("status --wait: a node without peers passes only if it can be the first one") {
  GossipHealth gossip{.is_publisher = true, .listening_for = seconds{2}};
  CHECK_FALSE(gossip_gate_reasons(gossip).empty());
  gossip.listening_for = seconds{10};
  gossip.error = "no address in gossip.join is reachable";
  CHECK(gossip_gate_reasons(gossip).empty());
  SUBCASE("rejected") {
    gossip.rejection = "wrong key";
    CHECK(gossip_gate_reasons(gossip).contains("wrong key"));
  }
  SUBCASE("the previous run had peers") {
    gossip.had_peers = true;
    CHECK_FALSE(gossip_gate_reasons(gossip).empty());
    gossip.has_joined = true;  // and the peer has stopped since
    CHECK(gossip_gate_reasons(gossip).empty());
  }
}

TEST_CASE("status --wait: a follower must have matched a live publisher's state") {
  GossipHealth gossip{
      .alive = 2, .down = {{"10.0.0.7", "10.0.0.8", "10.0.0.9"}, {}}, .has_joined = true};
  CHECK_FALSE(gossip_gate_reasons(gossip).empty());
  gossip.publisher = "10.0.0.1";
  CHECK_FALSE(gossip_gate_reasons(gossip).empty());
  gossip.publisher_live_for = seconds{2};
  gossip.state_age = seconds{3};
  CHECK_FALSE(gossip_gate_reasons(gossip).empty());
  gossip.state_age = seconds{0};
  CHECK(gossip_gate_reasons(gossip).empty());  // hosts that are down do not matter
  gossip.publisher_live_for = seconds{3600};
  gossip.state_age = seconds{100};
  CHECK_FALSE(gossip_gate_reasons(gossip).empty());
}

}  // namespace
}  // namespace muster::daemon
