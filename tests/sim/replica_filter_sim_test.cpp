#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include <doctest/doctest.h>

#include "tests/sim/cluster.hpp"

// Nodes accept records only from peers with the same tag "replica".
using namespace muster;
using namespace muster::gossip;
using namespace std::chrono_literals;

namespace {

bool has_same_replica(std::string_view own, std::string_view peer) {
  return own == peer;
}

/// Node 0 writes, and node 1 reads. Both start with the replica "old".
struct WriterAndReader {
  explicit WriterAndReader(bool writer_filters = true) {
    for (std::size_t i = 0; i < net.size(); ++i) {
      net.node(i).tags = {{std::string{kReplicaKey}, "old"}};
    }
    if (writer_filters)
      net.node(0).access = [this](auto... tags) {
        return writer_accepts && has_same_replica(tags...);
      };
    net.node(1).access = has_same_replica;
    net.start_warm();
    net.run_for(1s);
  }
  void change_replica(std::size_t node) {
    net.node(node).core->discard({""}, {});
    net.set_tags(node, {{std::string{kReplicaKey}, "new"}});
  }
  void write(const std::string& shard, std::size_t bytes = 10, std::size_t node = 0) {
    net.own(node, shard);
    net.publish(node, {{shard, "key", std::vector<std::byte>(bytes)}});
  }
  bool reader_has(const std::string& shard) const {
    const auto* const found = net.node(1).core->shards().find(shard);
    return found != nullptr && !found->records.empty();
  }
  /// Streams keep working.
  void drop_datagrams(bool drops) { net.network().max_datagram = drops ? 0 : kMaxDatagram; }

  bool writer_accepts = true;
  sim::Cluster net{2, 1, {.delay_min = 5ms, .delay_max = 5ms}};
};

constexpr std::size_t kDownloadedBytes = 2 * kMaxPayload;

}  // namespace

TEST_SUITE_BEGIN("gossip/sim");

TEST_CASE_FIXTURE(WriterAndReader, "a lost member update lets no record of another replica in") {
  drop_datagrams(true);
  change_replica(0);
  net.run_for(10ms);
  drop_datagrams(false);
  write("shard");
  net.run_for(2s);
  CHECK_FALSE(reader_has("shard"));

  change_replica(1);
  net.run_for(500ms);
  CHECK(reader_has("shard"));
}

TEST_CASE_FIXTURE(WriterAndReader,
                  "updates of a discarded replica are not sent under the new tag") {
  change_replica(1);
  // The roots keep differing, so node 0 responds to digests, and repeats its recent updates.
  writer_accepts = false;
  write("other", 10, 1);
  net.run_for(1s);
  write("discarded");
  SUBCASE("after they were sent") {
    net.run_for(20ms);
  }
  SUBCASE("while they are queued") {}
  change_replica(0);
  net.run_for(2s);
  CHECK_FALSE(reader_has("discarded"));
}

TEST_CASE_FIXTURE(WriterAndReader, "a download is refused once the server has another replica") {
  write("shard", kDownloadedBytes);
  REQUIRE(net.run_until([this] { return net.node(1).core->stats().syncs > 0; }, 1s));
  drop_datagrams(true);
  bool changes = false;
  SUBCASE("the server keeps its replica") {}
  SUBCASE("the server changes its replica") {
    changes = true;
    change_replica(0);
    write("shard", kDownloadedBytes + 1);
  }
  net.run_for(200ms);
  CHECK(reader_has("shard") == !changes);
}

TEST_CASE("a writer without an access rule sends no replica hash, and its records are accepted") {
  WriterAndReader nodes{false};
  nodes.write("small");
  nodes.write("large", kDownloadedBytes);
  nodes.net.run_for(200ms);
  CHECK(nodes.reader_has("small"));
  CHECK(nodes.reader_has("large"));
}

TEST_CASE_FIXTURE(WriterAndReader, "the replica hash makes no datagram exceed the payload limit") {
  for (std::size_t bytes = kMaxPayload - 200; bytes < kMaxPayload; ++bytes) {
    write("first", 10);
    write("second", bytes - 100);
    write("third", bytes);
    REQUIRE(net.run_until([this] { return net.roots_equal(); }, 1s));
  }
  CHECK(net.largest_datagram() <= kDataHeaderBytes + sim::CountingSealer::kOverhead + kMaxPayload);
}

TEST_CASE("repairs of member records with a replica hash fit an MTU of 1,280") {
  // IPv6, UDP, and the header of a session's first datagram, which is the longest.
  constexpr std::size_t kHeaders = 40 + 8 + 17 + sim::CountingSealer::kOverhead;
  const Endpoint peer = *Endpoint::parse("10.0.0.1:61420");
  const ShardStore shards{nullptr, "sim"};
  const Timing timing;
  Rng rng{1};
  News news{rng};
  GossipStats stats;
  for (std::size_t padding = 0; padding < 900; ++padding) {
    MemberTable members;
    Profile profile;
    profile.endpoints = {peer};
    profile.extra.resize(padding);
    Want want;
    for (std::uint64_t i = 1; i <= 30; ++i) {
      want.members.push_back({i, i});
      members.apply({want.members.back()}, std::make_shared<const Profile>(profile), {});
    }
    Outbox out;
    AntiEntropy{{members, shards, news, timing, rng, out, stats}, {}}.on_want(peer, want);
    REQUIRE(out.messages.size() > 1);
    append_replica_hash(out.messages.front().payload, 1);
    REQUIRE(kHeaders + out.messages.front().payload.size() <= 1'280);
  }
}

TEST_SUITE_END();
