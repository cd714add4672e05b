#include "daemon/queries/connection_sums.hpp"

#include <doctest/doctest.h>

using namespace muster;
using namespace muster::daemon;

namespace {

const IpAddress kAgent = *IpAddress::parse("10.0.0.1");
const Endpoint kOnHost = *Endpoint::parse("10.0.0.1:31000");
const Endpoint kOther = *Endpoint::parse("10.1.0.1:31000");
const Endpoint kContainer = *Endpoint::parse("9.0.1.2:80");

}  // namespace

TEST_CASE("a connection counts once, whether one or both of its nodes report it") {
  struct Row {
    const char* name;
    Endpoint at;
    const char* agent_response;
    const char* other_response;
    std::size_t open, from_agent, from_other;
  };
  const Row rows[] = {
      {"to the host, seen by both", kOnHost, "10.0.0.1:31000 1 2", "10.0.0.1:31000 2 0", 3, 1, 2},
      {"to the host, bypassing conntrack", kOnHost, "", "10.0.0.1:31000 2 0", 2, 0, 2},
      {"to the host, from an external client", kOnHost, "10.0.0.1:31000 0 3", "", 3, 0, 0},
      {"to another address of the host", kOther, "10.1.0.1:31000 1 0", "10.1.0.1:31000 2 0", 3, 1,
       2},
      {"to a container, seen by both", kContainer, "9.0.1.2:80 2 0", "9.0.1.2:80 2 0", 2, 0, 2},
      {"to a container, plus a local client", kContainer, "9.0.1.2:80 3 0", "9.0.1.2:80 2 0", 3, 1,
       2},
      {"to a container, bypassing conntrack", kContainer, "", "9.0.1.2:80 2 0", 2, 0, 2},
      {"to a container, from its own node only", kContainer, "9.0.1.2:80 2 0", "", 2, 2, 0},
      {"to an endpoint that was not queried", kContainer, "9.0.1.3:80 2 0", "nonsense", 0, 0, 0},
  };
  for (const Row& row : rows) {
    CAPTURE(row.name);
    ConnectionSums sums{BackendOwners{{row.at, {"web.1", {kAgent, kOther.address}}}}};
    sums.add("10.0.0.1", row.agent_response);
    sums.add("10.0.0.2", row.other_response);
    CHECK(sums.to(row.at) == row.open);
    CHECK(sums.from("10.0.0.1") == row.from_agent);
    CHECK(sums.from("10.0.0.2") == row.from_other);
  }
}
