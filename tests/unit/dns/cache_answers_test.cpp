// How the cache treats a response's answer section: the order of addresses, and incomplete aliases.

#include <algorithm>
#include <map>
#include <set>

#include "base/rng.hpp"
#include "response_builder.hpp"
#include "tests/support/seeds.hpp"

using namespace muster;
using namespace muster::dns;
using namespace muster::dns::testing;
using namespace std::chrono_literals;

TEST_SUITE_BEGIN("dns/cache");

namespace {

constexpr std::uint16_t kRrsig = 46;

std::vector<AnswerRecord> address_pool(int size, std::uint16_t qtype = type::kA) {
  std::vector<AnswerRecord> records;
  for (int i = 1; i <= size; ++i) records.push_back(address_record(i, qtype));
  return records;
}

/// Returns an optional alias, addresses whose owner is spelled in several ways, and records that
/// must not take part in the rotation.
std::vector<AnswerRecord> random_answers(Rng& rng, std::uint16_t qtype) {
  std::vector<AnswerRecord> records;
  std::vector<std::string> spellings{kQuestionName, wire_name("pool.example")};
  if (rng.chance(50)) {
    records.push_back(cname_record("target.example"));
    records.push_back({kQuestionName, kRrsig, "signature of the alias"});
    spellings = {"\xC0\x2A", wire_name("target.example")};  // the pointer is to the alias's data
  }
  spellings.push_back(spellings.back());
  spellings.back()[1] ^= 'a' ^ 'A';
  const int addresses = 1 + static_cast<int>(rng.below(12));
  for (int i = 1; i <= addresses; ++i) {
    records.push_back(address_record(i, qtype, spellings[rng.below(spellings.size())]));
  }
  const std::vector<AnswerRecord> others{
      address_record(101, qtype, wire_name("other.example")),
      address_record(102, qtype == type::kA ? type::kAaaa : type::kA, spellings.front()),
      {spellings.front(), qtype, "odd"},
      {spellings.front(), kRrsig, "sign"}};
  for (auto left = rng.below(3); left > 0; --left) records.push_back(others[rng.below(4)]);
  return records;
}

std::multiset<std::string> record_set(const Reply& response) {
  std::multiset<std::string> records;
  for (const ReplyRecord& record : response.records) {
    records.insert(record.owner + ' ' + std::to_string(record.type) + ' ' + record.data);
  }
  return records;
}

/// Checks that `cached` has the first records of `original`, except for the order of addresses.
void check_only_addresses_move(const Reply& cached, const Reply& original, std::uint16_t qtype) {
  CHECK(std::ranges::includes(record_set(original), record_set(cached)));
  CHECK(cached.truncated() == (cached.records.size() < original.records.size()));
  const auto matches = [&](const ReplyRecord& served, const ReplyRecord& sent) {
    return served.owner == sent.owner && served.type == sent.type && served.ttl == sent.ttl &&
           (served.type == qtype || served.data == sent.data);
  };
  CHECK(std::ranges::mismatch(cached.records, original.records, matches).in1 ==
        cached.records.end());
}

}  // namespace

TEST_CASE("each cached address comes first equally often, without upstream queries") {
  for (const std::uint16_t qtype : {type::kA, type::kAaaa}) {
    // A client may use only every second or fourth response, as after a retry over TCP.
    for (const int stride : {1, 2, 4}) {
      CAPTURE(qtype);
      CAPTURE(stride);
      Scene scene{with_cache()};
      const ClientQuery query{"pool.example", qtype};
      query.resolve(scene, address_pool(4, qtype));
      std::map<std::string, int> times_first;
      for (int i = 0; i < 100 * stride; ++i) {
        const Reply response = query.cached(scene, kMinUdpSize).value();
        if (i % stride == 0) ++times_first[response.records.at(0).data];
      }
      CHECK(times_first.size() == 4);
      for (const auto& [address, count] : times_first) CHECK(std::abs(count - 25) <= 5);
      CHECK(scene.forwarder.stats().sent == 1);
    }
  }
}

TEST_CASE("addresses rotate even if each entry has only one hit") {
  Scene scene{with_cache()};
  const ClientQuery query{"pool.example"};
  std::set<std::string> first;
  for (int i = 0; i < 40; ++i, scene.now += 2h) {
    query.resolve(scene, address_pool(4));
    first.insert(query.cached(scene).value().records.at(0).data);
  }
  CHECK(first.size() == 4);
}

TEST_CASE("truncated and stale responses from the cache rotate through all addresses") {
  Scene scene{with_cache(asking({upstream(1)}))};
  const ClientQuery query{"pool.example"};
  query.resolve(scene, address_pool(10));
  std::size_t limit = kMinUdpSize;
  SUBCASE("truncated") {
    limit = 80;
  }
  SUBCASE("stale") {
    scene.now += 2h;
    const auto send = query.forward(scene);
    scene.reply_to(send, reply_of(send.query, rcode::kRefused, 0));
  }
  std::set<std::string> first;
  for (int i = 0; i < 40; ++i) first.insert(query.cached(scene, limit).value().records.at(0).data);
  CHECK(first.size() == 10);
}

TEST_CASE("rotation changes nothing but the order of one name's addresses") {
  muster::testing::for_each_seed(60, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Rng rng{seed};
    const std::uint16_t qtype = rng.chance(50) ? type::kA : type::kAaaa;
    Scene scene{with_cache()};
    const ClientQuery query{"pool.example", qtype};
    const Reply original = query.resolve(scene, random_answers(rng, qtype));
    const auto is_address = [&](const ReplyRecord& record) { return record.type == qtype; };
    const auto first = static_cast<std::size_t>(std::ranges::find_if(original.records, is_address) -
                                                original.records.begin());
    std::set<std::string> seen_first;
    for (int i = 0; i < 4; ++i) {
      const Reply whole = query.cached(scene, original.size).value();
      CHECK_FALSE(whole.truncated());
      check_only_addresses_move(whole, original, qtype);
      seen_first.insert(whole.records.at(first).data);
    }
    const auto is_in_pool = [&](std::size_t i) {
      return i < original.records.size() && is_address(original.records[i]) &&
             original.records[i].owner == original.records[first].owner &&
             IpAddress::parse(original.records[i].data);
    };
    CHECK((seen_first.size() > 1) == is_in_pool(first + 1));
    const std::size_t smallest = query.message.size();
    const std::size_t limit = smallest + rng.below(original.size - smallest);
    check_only_addresses_move(query.cached(scene, limit).value(), original, qtype);
  });
}

TEST_CASE("an alias without its target's records is cached only briefly") {
  struct Row {
    std::string description;
    std::uint16_t qtype;
    std::vector<AnswerRecord> answers;
    std::chrono::seconds lifetime;
  };
  const AnswerRecord alias = cname_record("y.example");
  const AnswerRecord address = address_record(1, type::kA, wire_name("y.example"));
  const std::vector<Row> rows{
      {"no address", type::kA, {alias}, 5s},
      {"signed, no address", type::kA, {alias, {kQuestionName, kRrsig, "signature"}}, 5s},
      {"only another type", type::kAaaa, {alias, address}, 5s},
      {"complete chain", type::kA, {alias, address}, 3600s},
      {"query for CNAME", type::kCname, {alias}, 3600s},
      {"query for ANY", type::kAny, {alias}, 3600s},
  };
  for (const Row& row : rows) {
    CAPTURE(row.description);
    Scene scene{with_cache()};
    const ClientQuery query{"x.example", row.qtype};
    CHECK(query.resolve(scene, row.answers).records.size() == row.answers.size());
    scene.now += row.lifetime - 1s;
    CHECK(query.cached(scene).has_value());
    scene.now += 1s;
    CHECK_FALSE(query.cached(scene).has_value());
  }
}

TEST_SUITE_END();
