#include "lb/core/connect_attempts.hpp"

#include <doctest/doctest.h>

#include "tests/support/lb_samples.hpp"

namespace muster::lb {
namespace {

using namespace testing;
using namespace std::chrono_literals;

struct Client {
  /// Reports an unanswered SYN, and returns the result of record().
  bool report(std::chrono::seconds time, bool is_retransmitted) {
    return attempts.record({at("10.9.0.1:40000"), tcp("11.0.0.1:80"), is_retransmitted},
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
  CHECK(!client.report(1s, true));
  CHECK(!client.report(2s, false));  // the entry expires during the backoff
  CHECK(client.take_failed() == 1);
  CHECK(client.report(4s, true));     // so no lookup has seen this retransmission
  CHECK(!client.report(60s, false));  // garbage collection reports the last SYN late
  CHECK(client.take_failed() == 0);
  CHECK(!client.report(90s, false));  // a new connection from the same port
  CHECK(client.take_failed() == 1);
}

TEST_CASE("a connection that loses one SYN has failed only if it loses the next one too") {
  Client client;
  client.report(1s, true);
  CHECK(client.take_failed() == 0);
  client.report(2s, true);
  CHECK(client.take_failed() == 1);
}

TEST_CASE("each refusal is a connection, even if the client reuses its port") {
  Client client;
  for (int i = 0; i < 5; ++i) CHECK(!client.report(1s, false));
  CHECK(client.take_failed() == 5);
}

}  // namespace
}  // namespace muster::lb
