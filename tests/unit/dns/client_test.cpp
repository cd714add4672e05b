#include "dns/io/client.hpp"

#include <boost/asio/co_spawn.hpp>

#include "scripted_upstream.hpp"

using namespace muster;
using namespace muster::dns;
using namespace muster::dns::testing;

TEST_SUITE_BEGIN("dns/client");

TEST_CASE("the client ignores mismatched replies and retries a truncated one over TCP") {
  ScriptedUpstream upstream{
      [](const Bytes& query, int) {
        Bytes mismatched = reply_of(query, 66);
        mismatched[1] ^= std::byte{1};
        Bytes truncated_reply = reply_of(query, 1);
        truncated_reply[2] |= std::byte{0x02};
        return std::vector<Bytes>{mismatched, truncated_reply};
      },
      [](const Bytes& query, int) { return std::vector<Bytes>{reply_of(query, 2)}; }};
  boost::asio::io_context context;
  std::optional<Result<Bytes>> result;
  boost::asio::co_spawn(
      context,
      ask(upstream.at(), make_query(name("www.example.com"), type::kA, {.id = 5}), Duration{5000}),
      [&](std::exception_ptr failure, Result<Bytes> reply) {
        REQUIRE(failure == nullptr);
        result = std::move(reply);
      });
  context.run();
  REQUIRE(result.has_value());
  REQUIRE(result->has_value());
  CHECK(parse_reply(**result)->data(1) == Lines{"192.0.2.2"});
}

TEST_CASE("the client times out on a silent server") {
  ScriptedUpstream silent{says_nothing};
  boost::asio::io_context context;
  std::optional<Result<Bytes>> result;
  boost::asio::co_spawn(
      context,
      ask(silent.at(), make_query(name("www.example.com"), type::kA, {.id = 5}), Duration{50}),
      [&](std::exception_ptr, Result<Bytes> reply) { result = std::move(reply); });
  context.run();
  REQUIRE(result.has_value());
  REQUIRE_FALSE(result->has_value());
  CHECK(result->error() == boost::asio::error::timed_out);
}

TEST_SUITE_END();
