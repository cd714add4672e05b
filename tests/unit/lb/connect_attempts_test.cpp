#include "lb/core/connect_attempts.hpp"

#include <doctest/doctest.h>

#include "tests/support/lb_samples.hpp"

namespace muster::lb {
namespace {

using namespace testing;
using namespace std::chrono_literals;

struct Client {
  /// Reports a SYN to 10.0.0.1:1, and returns the result of record().
  bool report(std::chrono::seconds time, const char* next_backend) {
    const auto next = next_backend == nullptr ? std::nullopt : std::optional{at(next_backend)};
    return attempts.record({at("10.9.0.1:40000"), tcp("11.0.0.1:80"), at("10.0.0.1:1"), next},
                           TimePoint{} + time);
  }
  std::uint64_t take_failed() {
    const ConnectionsByClient failed = attempts.take_failed();
    return failed.empty() ? 0 : failed.begin()->second;
  }
  ConnectAttempts attempts;
};

TEST_CASE("a connection fails once, however many SYNs it sends") {
  Client client;
  CHECK(!client.report(1s, "10.0.0.1:1"));
  CHECK(client.take_failed() == 1);
  CHECK(!client.report(2s, nullptr));      // the entry expires during the backoff
  CHECK(client.report(4s, "10.0.0.1:1"));  // so no lookup has seen this retransmission
  CHECK(!client.report(60s, nullptr));     // garbage collection reports the last SYN late
  CHECK(client.take_failed() == 0);
  CHECK(!client.report(90s, "10.0.0.1:1"));  // a new connection from the same port
  CHECK(client.take_failed() == 1);
}

TEST_CASE("a connection that fails over has failed only if the next backend is silent too") {
  Client client;
  client.report(1s, "10.0.0.2:1");
  CHECK(client.take_failed() == 0);
  client.report(2s, "10.0.0.2:1");
  CHECK(client.take_failed() == 1);
}

TEST_CASE("each refusal is a connection, even if the client reuses its port") {
  Client client;
  for (int i = 0; i < 5; ++i) CHECK(!client.report(1s, nullptr));
  CHECK(client.take_failed() == 5);
}

}  // namespace
}  // namespace muster::lb
