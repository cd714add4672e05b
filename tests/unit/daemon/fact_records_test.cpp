#include "daemon/gossip/fact_records.hpp"

#include <doctest/doctest.h>

#include "api/app.hpp"
#include "base/byte_reader.hpp"
#include "base/byte_writer.hpp"
#include "daemon/lb/refusal_counter.hpp"
#include "gossip/core/peer_filter.hpp"

using namespace muster;
using namespace muster::daemon;
using namespace std::chrono_literals;

namespace {

using Facts = std::vector<api::AppFact>;

api::AppFact crashes(std::uint64_t count, std::int64_t since, std::int64_t last) {
  return {.app = "/web",
          .kind = "task_failures",
          .node = "10.0.0.1",
          .detail = "TASK_FAILED",
          .failed = count,
          .since_seconds = since,
          .last_seconds = last};
}

boost::json::value fact_json(const api::AppFact& fact) {
  return api::to_json(api::AppPart{.facts = {fact}});
}

struct TwoNodes {
  /// Returns the number of records that were sent.
  std::size_t share(const Facts& facts, const char* source = "writer") {
    writer.replace(NodeId{source}, facts, now);
    sent = writer.take_writes(now, wall);
    for (const auto& record : sent) CHECK(reader.receive(record, true, now, wall + 1h));
    return sent.size();
  }
  Facts listed(const FactRecords& records) const {
    const auto any = [](const NodeId&) { return true; };
    return records.list(any, any, now);
  }

  TimePoint now{1h};
  FactRecords::WallTime wall{1'800'000'000s};
  FactRecords writer{NodeId{"writer"}};
  FactRecords reader{NodeId{"reader"}};  // its clock is an hour ahead
  std::vector<cluster::RecordWrite> sent;
};

}  // namespace

TEST_CASE_FIXTURE(TwoNodes, "fact records: only a changed fact is written, and readers age it") {
  CHECK(share({crashes(3, 10, 0)}) == 1);
  now += 60s;
  CHECK(share({crashes(3, 71, 60)}) == 0);
  CHECK(fact_json(listed(reader).at(0)) == fact_json(crashes(3, 70, 60)));
  CHECK(share({crashes(4, 70, 0)}) == 1);
  CHECK(share({crashes(4, 5, 0)}) == 1);
  CHECK(share({}) == 1);
  CHECK(listed(reader).empty());
}

TEST_CASE_FIXTURE(TwoNodes, "fact records: every field arrives") {
  const api::AppFact fact{"/web", "later_kind", "node", "caller", "target", "detail", 1, 2, 4,
                          3,      "reason",     true};
  share({fact});
  CHECK(fact_json(listed(reader).at(0)) == fact_json(fact));
}

TEST_CASE_FIXTURE(TwoNodes, "fact records: a late or repeated record keeps its age") {
  share({crashes(3, 10, 0)});
  now += 100s;
  FactRecords joiner{NodeId{"joiner"}};
  joiner.receive(sent.at(0), false, now, wall + 100s);
  reader.receive(sent.at(0), true, now, wall + 100s);
  CHECK(listed(joiner).at(0).last_seconds == 100);
  CHECK(listed(reader).at(0).last_seconds == 100);
}

TEST_CASE_FIXTURE(TwoNodes, "fact records: a restarted node deletes its earlier records") {
  share({crashes(3, 10, 0)});
  writer = FactRecords{NodeId{"writer"}};
  writer.receive(sent.at(0), false, now, wall);
  CHECK(share({}) == 1);
  CHECK(listed(reader).empty());
}

TEST_CASE_FIXTURE(TwoNodes, "fact records: a node withdraws its facts while it may not write") {
  share({crashes(3, 10, 0)});
  writer.set_writing(false);
  share({crashes(4, 10, 0)});
  CHECK(listed(reader).empty());
  CHECK(share({crashes(5, 10, 0)}) == 0);
  writer.set_writing(true);
  share({crashes(5, 10, 0)});
  CHECK(listed(reader).at(0).failed == 5);
}

TEST_CASE_FIXTURE(TwoNodes, "fact records: a relayed fact counts once, and not on its source") {
  share({crashes(9, 10, 0)}, "reader");
  share({crashes(3, 10, 0)}, "edge");
  writer = FactRecords{NodeId{"next publisher"}};
  now += 1s;
  share({crashes(4, 11, 0)}, "edge");
  REQUIRE(listed(reader).size() == 1);
  CHECK(listed(reader).at(0).failed == 4);
}

TEST_CASE_FIXTURE(TwoNodes, "fact records: relayed facts cannot displace the writer's own") {
  Facts many(FactRecords::kMaxPerSource + 1, crashes(3, 10, 0));
  for (std::size_t i = 0; i < many.size(); ++i) many[i].app += std::to_string(i);
  for (int source = 0; source < 12; ++source) share(many, std::to_string(source).c_str());
  CHECK(share(many) == FactRecords::kMaxPerSource);
  CHECK(listed(reader).size() == FactRecords::kMaxPerWriter);
}

TEST_CASE_FIXTURE(TwoNodes, "fact records: a damaged record is rejected, or has valid ages") {
  share({crashes(3, 10, 1)});
  for (std::size_t i = 0; i < sent.at(0).value->size(); ++i) {
    for (const std::byte value : {std::byte{0}, std::byte{0x7f}, std::byte{0xff}}) {
      cluster::RecordWrite damaged = sent.at(0);
      damaged.value->at(i) = value;
      const bool is_valid = reader.receive(damaged, false, now, wall);
      CHECK(listed(reader).size() == (is_valid ? 1 : 0));
      if (is_valid) CHECK(listed(reader).at(0).since_seconds >= 0);
    }
  }
  sent.at(0).value->pop_back();
  CHECK_FALSE(reader.receive(sent.at(0), false, now, wall));
}

TEST_CASE("the tag for app facts yields to the regular tags") {
  std::map<std::string, std::string> tags;
  for (const std::string_view tag : kRegularTags) tags.emplace(tag, "yes");
  const auto regular = tags;
  tags.emplace(kAppFactsTag, "7");
  gossip::Profile profile;
  gossip::set_tags(profile, tags);
  CHECK(gossip::tags_of(profile) == regular);
  tags.erase(std::string{kSignerKey});
  gossip::set_tags(profile, tags);
  CHECK(gossip::tags_of(profile) == tags);
}

TEST_CASE("the replica tag is the second extra text of a profile, where 0.9.0 reads it") {
  gossip::Profile profile;
  gossip::set_tags(profile, {{std::string{kReplicaKey}, "own"}});
  ByteReader in{profile.extra};
  CHECK(in.text().empty());
  CHECK(in.text() == "own");

  ByteWriter out;
  out.text("00000000 ? -P ");
  out.text("peer");
  profile.extra = std::move(out).release();
  CHECK(gossip::tags_of(profile) == std::map<std::string, std::string>{{"replica", "peer"}});
}

TEST_CASE("refusals: a failed read does not count the old refusals again") {
  const std::pair flow{*IpAddress::parse("127.0.0.1"),
                       Vip{Protocol::tcp, *Endpoint::parse("11.0.0.1:80")}};
  const ErrorCode error = make_error_code(boost::system::errc::too_many_files_open);
  RefusalCounter counter;
  CHECK(counter.take_sample(error).empty());
  CHECK(counter.take_sample(lb::nft::Refusals{{flow, 100}}).empty());
  CHECK(counter.take_sample(error).empty());
  CHECK(counter.take_sample(lb::nft::Refusals{{flow, 103}}).at(0).count == 3);
  CHECK(counter.take_sample(lb::nft::Refusals{{flow, 2}}).at(0).count == 2);
}
