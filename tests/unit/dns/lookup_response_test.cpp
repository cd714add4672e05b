#include "dns/core/lookup_response.hpp"

#include <set>
#include <string>
#include <vector>

#include "base/rng.hpp"
#include "dns/core/octets.hpp"
#include "dns_support.hpp"
#include "response_builder.hpp"
#include "tests/support/seeds.hpp"

using namespace muster;
using namespace muster::dns;
using namespace muster::dns::testing;

TEST_SUITE_BEGIN("dns/lookup_response");

namespace {

AnswerRecord service_record(std::string_view target, int number, int priority = 0) {
  const std::string head{0, static_cast<char>(priority), 0, 1, 0, static_cast<char>(number)};
  return {kQuestionName, type::kSrv, head + wire_name(target)};
}

/// The last `additional` records form the additional section.
Bytes response_to(std::uint16_t qtype, const std::vector<AnswerRecord>& records,
                  std::size_t additional = 0) {
  Bytes response = response_with(make_query(name("web.example"), qtype, {}), records);
  write16(&response[kAnswersAt], records.size() - additional);
  write16(&response[kAdditionalAt], additional);
  return response;
}

LookupError error_in(const Bytes& response) {
  const auto parsed = parse_lookup_response(response);
  REQUIRE_FALSE(parsed.has_value());
  return parsed.error();
}

}  // namespace

TEST_CASE("invalid responses are errors, and not names without records") {
  CHECK(error_in({}) == LookupError::malformed);
  CHECK(error_in(response_to(type::kA, {{kQuestionName, type::kA, "abc"}})) ==
        LookupError::malformed);
  CHECK(error_in(response_to(type::kA, {address_record(1, type::kA, wire_name("other"))})) ==
        LookupError::malformed);
  CHECK(error_in(response_to(type::kSrv, {{kQuestionName, type::kSrv, "abc"}})) ==
        LookupError::malformed);
  CHECK(error_in(response_to(type::kA, {cname_record("web.example")})) == LookupError::alias_loop);
  Bytes truncated = response_to(type::kA, {address_record(1)});
  write16(&truncated[2], flag::kResponse | flag::kTruncated);
  CHECK(error_in(truncated) == LookupError::truncated);
}

TEST_CASE("addresses follow aliases in any order, and have the lowest TTL") {
  AnswerRecord alias = cname_record("target.example");
  alias.ttl = 7;
  const auto response = parse_lookup_response(
      response_to(type::kA, {address_record(2, type::kA, wire_name("target.example")), alias,
                             address_record(9, type::kA, wire_name("unrelated.example"))}));
  REQUIRE(response.has_value());
  CHECK(response->addresses == std::vector{ip("2.2.2.2")});
  CHECK(response->ttl == std::chrono::seconds{7});
}

TEST_CASE("only the usable SRV targets with the lowest priority count") {
  const auto response = parse_lookup_response(response_to(
      type::kSrv, {service_record("later", 80, 20), service_record("b", 81, 10),
                   service_record("a", 80, 10), service_record(".", 80), service_record("c", 0)}));
  REQUIRE(response.has_value());
  CHECK(response->targets ==
        std::vector<ServiceTarget>{{name("a"), port(80)}, {name("b"), port(81)}});
}

TEST_CASE("a target's additional addresses count only if no family may be missing") {
  const auto response = parse_lookup_response(response_to(
      type::kSrv,
      {service_record("a", 80), service_record("b", 80),
       address_record(1, type::kA, wire_name("a")), address_record(1, type::kAaaa, wire_name("a")),
       address_record(2, type::kA, wire_name("b"))},
      3));
  REQUIRE(response.has_value());
  CHECK(response->targets.at(0).addresses.size() == 2);
  CHECK(response->targets.at(1).addresses.empty());
}

TEST_CASE("a random SRV response gives exactly its targets, and none if it is cut anywhere") {
  muster::testing::for_each_seed(200, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Rng rng{seed};
    std::vector<AnswerRecord> records;
    std::set<ServiceTarget> expected;
    for (std::uint64_t count = 1 + rng.next() % 20; count > 0; --count) {
      const std::string target = "pod" + std::to_string(rng.next() % 10);
      const auto number = static_cast<int>(1 + rng.next() % 3);
      records.push_back(service_record(target, number));
      expected.insert({name(target), port(static_cast<std::uint64_t>(number))});
    }
    Bytes message = response_to(type::kSrv, records);
    const auto response = parse_lookup_response(message);
    REQUIRE(response.has_value());
    CHECK(std::ranges::equal(response->targets, expected));
    message.resize(rng.next() % message.size());
    CHECK(error_in(message) == LookupError::malformed);
  });
}
