#include "daemon/gossip/agent_address.hpp"

#include <string>

#include <doctest/doctest.h>

using namespace muster;
using namespace muster::daemon;

namespace {

std::optional<IpAddress> ip(const std::string& text) {
  return IpAddress::parse(text);
}

std::string text(const std::optional<Endpoint>& at) {
  return at ? to_string(*at) : "none";
}

}  // namespace

TEST_SUITE_BEGIN("daemon/agent_address");

TEST_CASE("the Mesos agent is advertised in the address family of gossip") {
  struct Row {
    const char* configured;
    const char* gossip;
    const char* v4;
    const char* v6;
    const char* local;
    const char* advertised;
  };
  const Row rows[] = {
      {"", "10.0.0.1", "10.0.0.1", "", "10.0.0.1:5051", "10.0.0.1:5051"},
      {"", "fd01::1", "10.0.0.1", "fd01::1", "10.0.0.1:5051", "[fd01::1]:5051"},
      {"", "fd01::1", "10.0.0.1", "", "10.0.0.1:5051", "[fd01::1]:5051"},
      {"", "fd01::1", "", "", "[fd01::1]:5051", "[fd01::1]:5051"},
      {"10.9.0.1:5052", "fd01::1", "10.0.0.1", "fd01::1", "10.9.0.1:5052", "[fd01::1]:5052"},
      {"10.9.0.1:5052", "10.0.0.1", "10.0.0.1", "", "10.9.0.1:5052", "10.9.0.1:5052"},
      {"127.0.0.1:5051", "10.0.0.1", "10.0.0.1", "", "10.0.0.1:5051", "10.0.0.1:5051"},
      {"[::1]:5051", "fd01::1", "10.0.0.1", "", "[fd01::1]:5051", "[fd01::1]:5051"},
      {"", "0.0.0.0", "", "", "none", "none"},
  };
  for (const Row& row : rows) {
    CAPTURE(std::string{row.configured} + " " + row.gossip);
    const auto agent =
        locate_agent(Endpoint::parse(row.configured), *ip(row.gossip), ip(row.v4), ip(row.v6));
    CHECK(text(agent.local) == row.local);
    CHECK(text(agent.advertised) == row.advertised);
  }
}

TEST_SUITE_END();
