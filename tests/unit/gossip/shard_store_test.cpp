#include "gossip/core/shard_store.hpp"

#include <doctest/doctest.h>

using namespace muster;
using namespace muster::gossip;
using namespace std::chrono_literals;

namespace {

constexpr NodeUid kWriter{1, 1};
const TimePoint kStart{1h};

RecordWrite put(std::string shard, unsigned char value = 1) {
  return {std::move(shard), "k", std::vector<std::byte>(3, std::byte{value})};
}
RecordWrite gone(std::string shard) {
  return {std::move(shard), "k", std::nullopt};
}

ShardOp gone_op() {
  return {"k", std::nullopt};
}

struct Writer {
  ShardStore store;
  std::vector<ShardDelta> said;
  Writer() { store.take_over(kWriter, 1, {""}); }
  ShardDelta write(RecordWrite write) {
    said.clear();
    store.publish({std::move(write)}, said);
    REQUIRE(said.size() == 1);
    return said[0];
  }
};

void forget_all_empty(ShardStore& store) {
  store.sweep(kStart, kStart - 1h);
  store.sweep(kStart + 2s, kStart + 1s);
}

}  // namespace

TEST_CASE("an empty shard is in no hash, whoever remembers it") {
  Writer writer;
  ShardStore reader;
  const auto filled = writer.write(put("s"));
  const auto emptied = writer.write(gone("s"));
  std::vector<ShardDelta> none;
  CHECK(reader.apply(filled, none) == ShardStore::Applied::applied);
  CHECK(reader.root() != 0);
  CHECK(reader.apply(emptied, none) == ShardStore::Applied::applied);
  CHECK(reader.root() == 0);
  forget_all_empty(reader);
  CHECK(reader.find("s") == nullptr);
  CHECK(reader.root() == writer.store.root());
  CHECK(reader.buckets() == writer.store.buckets());
}

TEST_CASE("a node is told what others write, and not what it writes itself") {
  Writer writer;
  ShardStore reader;
  std::vector<ShardDelta> none;
  CHECK(reader.apply(writer.write(put("s")), none) == ShardStore::Applied::applied);
  CHECK(writer.store.take_changes().empty());
  CHECK(reader.take_changes() == std::vector{put("s")});
}

TEST_CASE("what was emptied is stale for as long as it is remembered") {
  Writer writer;
  ShardStore reader;
  std::vector<ShardDelta> none;
  const auto filled = writer.write(put("s"));
  reader.apply(filled, none);
  reader.apply(writer.write(gone("s")), none);
  reader.sweep(kStart, kStart - 1h);
  CHECK(reader.apply(filled, none) == ShardStore::Applied::stale);
  CHECK(reader.records() == 0);
}

TEST_CASE("the publisher buries what it has emptied and forgotten when it comes back") {
  Writer writer;
  ShardStore sleeper;
  std::vector<ShardDelta> said;
  const auto filled = writer.write(put("s"));
  sleeper.apply(filled, said);
  writer.write(gone("s"));
  forget_all_empty(writer.store);
  said.clear();
  CHECK(writer.store.apply(filled, said) == ShardStore::Applied::stale);
  CHECK(writer.store.records() == 0);
  REQUIRE(said.size() == 1);
  // An empty shard needs no transfer: its head says all.
  std::vector<ShardDelta> none;
  CHECK(sleeper.apply(said[0], none) == ShardStore::Applied::applied);
  CHECK(sleeper.records() == 0);
  CHECK(sleeper.take_changes().back() == gone("s"));
}

TEST_CASE("a shard written anew after it was forgotten outranks its earlier content") {
  Writer writer;
  ShardStore sleeper;
  std::vector<ShardDelta> none;
  for (unsigned char n = 0; n < 9; ++n) sleeper.apply(writer.write(put("s", n)), none);
  const auto old = sleeper.find("s")->head;
  writer.write(gone("s"));
  forget_all_empty(writer.store);
  const auto anew = writer.write(put("s", 77));
  CHECK(anew.head > old);
  CHECK(writer.store.apply({"s", old, 0, {}}, none) == ShardStore::Applied::stale);
}

TEST_CASE("a publisher started anew, knowing nothing, outranks its own earlier life") {
  Writer before;
  std::vector<ShardDelta> said;
  const auto old = before.write(put("s", 1));
  ShardStore after;
  after.take_over(kWriter, 2, {""});  // a later epoch
  after.publish({put("s", 2)}, said);
  REQUIRE(said.size() == 1);
  CHECK(said[0].head > old.head);
}

TEST_CASE("no number that somebody forges ends publishing for good") {
  constexpr NodeUid kLiar{9, 9};
  constexpr std::uint64_t kNow = 1'800'000'000;
  struct Row {
    const char* what;
    Term term;
    std::uint64_t version;
  };
  const Term own{kNow, kWriter};
  for (const Row& row : {Row{"the last term", {~std::uint64_t{0}, kLiar}, 1},
                         Row{"a late term", {std::uint64_t{1} << 62, kLiar}, 1},
                         Row{"the last that is believed", {kNow + kMostAhead, kLiar}, 1},
                         Row{"the last version", {kNow + 5, kLiar}, kLastVersion},
                         Row{"the publisher's own last version", own, kLastVersion}}) {
    CAPTURE(row.what);
    ShardStore writer;
    ShardStore reader;
    std::vector<ShardDelta> said;
    // As it comes over the network.
    const auto hear = [&said](ShardStore& store, const ShardDelta& delta) {
      const auto heard = decode(encode(Items{{Item{delta}}}));
      if (!heard) return;
      for (const Item& item : std::get<Items>(*heard).items) {
        store.apply(std::get<ShardDelta>(item), said);
      }
    };
    for (ShardStore* store : {&writer, &reader}) store->set_clock(kNow);
    REQUIRE(writer.take_over(kWriter, kNow, {""}) == own);
    writer.publish({put("s", 1)}, said);
    hear(reader, said.back());
    const ShardHead head{row.term, row.version, 0};
    const ShardDelta forged{"s", head, said.back().head.content, {gone_op()}};
    for (ShardStore* store : {&writer, &reader}) hear(*store, forged);
    // It may have to begin anew; a second later at the latest it is heard again.
    for (ShardStore* store : {&writer, &reader}) store->set_clock(kNow + 1);
    if (writer.take_superseded()) writer.take_over(kWriter, kNow, {""});
    for (unsigned char value = 2; value < 4; ++value) {
      said.clear();
      writer.publish({put("s", value)}, said);
      REQUIRE(said.size() == 1);
      const ShardDelta now = said[0];
      hear(reader, now);
      CHECK(reader.find("s")->head == now.head);
    }
  }
}

TEST_CASE("more empty shards than are remembered lose the oldest first") {
  Writer writer;
  TimePoint now = kStart;
  for (int i = 0; i < 6000; ++i) {
    writer.write(put("s" + std::to_string(i)));
    writer.write(gone("s" + std::to_string(i)));
    if (i % 100 == 99) writer.store.sweep(now += 1s, kStart - 1h);
  }
  writer.write(put("kept"));
  writer.store.sweep(now += 1s, kStart - 1h);
  CHECK(writer.store.shards().size() == kMaxEmptyShards + 1);
  CHECK(writer.store.find("s0") == nullptr);
  CHECK(writer.store.find("s5999") != nullptr);
  CHECK(writer.store.find("kept") != nullptr);
}

TEST_CASE("two shards for each of 10,000 agents fit, and empty ones take no place from more") {
  Writer writer;
  const auto agent = [](std::size_t i) { return "agent/" + std::to_string(i); };
  for (std::size_t i = 0; i < 20'100; ++i) writer.store.publish({put(agent(i))}, writer.said);
  CHECK(writer.store.refused() == 0);
  for (std::size_t i = 20'100; i < kMaxShards; ++i) {
    writer.store.publish({put(agent(i))}, writer.said);
  }
  writer.store.publish({put("one more")}, writer.said);
  CHECK(writer.store.refused() == 1);
  writer.write(gone(agent(7)));
  writer.store.sweep(kStart, kStart - 1h);
  writer.write(gone(agent(5)));
  writer.store.sweep(kStart + 1s, kStart - 1h);
  writer.write(gone(agent(3)));
  const std::uint64_t refused = writer.store.refused();
  writer.store.publish({put("one more")}, writer.said);
  CHECK(writer.store.refused() == refused);
  CHECK(writer.store.find("one more") != nullptr);
  CHECK(writer.store.find(agent(7)) == nullptr);  // the longest empty
  CHECK(writer.store.find(agent(3)) != nullptr);
  CHECK(writer.store.records() == kMaxShards - 2);
}

TEST_CASE("a shard that is full takes changes, and room that was made") {
  Writer writer;
  ShardStore reader;
  std::vector<ShardDelta> none;
  const auto write = [&](std::vector<RecordWrite> writes) {
    writer.said.clear();
    writer.store.publish(std::move(writes), writer.said);
    REQUIRE(writer.said.size() == 1);
    return reader.apply(writer.said[0], none);
  };
  const auto record = [](std::size_t n, std::size_t size) {
    return RecordWrite{"s", std::to_string(n), std::vector<std::byte>(size)};
  };
  SUBCASE("of records") {
    for (std::size_t n = 0; n < kMaxShardRecords;) {
      std::vector<RecordWrite> some;
      while (some.size() < kMaxDeltaOps) some.push_back(record(n++, 1));
      REQUIRE(write(std::move(some)) == ShardStore::Applied::applied);
    }
    CHECK(write({record(5, 2), record(6, 2)}) == ShardStore::Applied::applied);
    writer.store.publish({record(kMaxShardRecords, 1)}, none);
    CHECK(writer.store.refused() == 1);
    CHECK(write({{"s", "7", std::nullopt}}) == ShardStore::Applied::applied);
    CHECK(write({record(kMaxShardRecords, 1)}) == ShardStore::Applied::applied);
  }
  SUBCASE("of one record") {
    CHECK(write({record(0, kMaxValue)}) == ShardStore::Applied::applied);
    writer.store.publish({record(1, kMaxValue + 1)}, none);
    CHECK(writer.store.refused() == 1);
  }
  SUBCASE("of octets") {
    const std::size_t fit = kMaxShardBytes / kMaxValue - 1;
    for (std::size_t n = 0; n < fit; ++n) write({record(n, kMaxValue)});
    for (std::size_t n = 0; n < 9; ++n) {
      CHECK(write({record(0, kMaxValue - 1 - n)}) == ShardStore::Applied::applied);
    }
  }
  CHECK(writer.store.refused() <= 1);
  CHECK(reader.root() == writer.store.root());
}

TEST_CASE("a takeover in steps names every shard that has content, once") {
  Writer writer;
  ShardStore heir;
  std::vector<ShardDelta> said;
  for (int i = 0; i < 50; ++i) heir.apply(writer.write(put("s" + std::to_string(i))), said);
  heir.apply(writer.write(gone("s7")), said);
  said.clear();
  heir.take_over({2, 2}, 1, {""});
  int steps = 1;
  while (heir.restamp_some(8, said)) ++steps;
  CHECK(steps == 7);
  CHECK(said.size() == 49);
  for (const auto& delta : said) {
    CAPTURE(delta.shard);
    CHECK(delta.head.term.publisher == NodeUid{2, 2});
    CHECK(delta.ops.empty());
  }
}

TEST_CASE("a shard of one's own is written beside whoever publishes, each under its term") {
  constexpr NodeUid kNode{2, 2};
  Writer writer;  // publishes all
  ShardStore node;
  std::vector<ShardDelta> said;
  std::vector<ShardDelta> none;
  node.own(kNode, 1, "own1", said);
  node.publish({put("own1"), put("own10"), put("other")}, said);
  CHECK(node.refused() == 2);  // whole ids, not prefixes
  REQUIRE(said.size() == 1);
  CHECK(said[0].head.term.publisher == kNode);
  // What another publishes does not touch it, and the other way round.
  ShardStore both;
  both.take_over(kWriter, 1, {"p"});
  both.own(kNode, 1, "own1", none);
  const ShardDelta foreign{"p1", {Term{99, kNode}, 1, 0}, 0, {}};
  CHECK(both.apply(foreign, none) == ShardStore::Applied::applied);
  CHECK(both.take_superseded());
  CHECK(both.take_lost().empty());
  both.take_over(kWriter, 1, {"p"});
  CHECK(both.apply({"own1", {Term{1000, kNode}, 1, 0}, 0, {}}, none) ==
        ShardStore::Applied::applied);
  CHECK_FALSE(both.take_superseded());
  CHECK(both.take_lost() == std::vector<std::string>{"own1"});
  CHECK(both.take_lost().empty());
  both.publish({put("own1")}, none);
  CHECK(both.refused() == 1);
}

TEST_CASE("a shard that is taken again goes above what another wrote, and one that is left stays") {
  constexpr NodeUid kNode{2, 2};
  constexpr NodeUid kOther{3, 3};
  ShardStore one;
  ShardStore other;
  std::vector<ShardDelta> said;
  one.own(kNode, 5, "s", said);
  one.publish({put("s", 1)}, said);
  REQUIRE(said.size() == 1);
  std::vector<ShardDelta> answer;
  CHECK(other.apply(said[0], answer) == ShardStore::Applied::applied);
  other.own(kOther, 5, "s", answer);  // the same content under its name
  REQUIRE(answer.size() == 1);
  CHECK(answer[0].head.term > said[0].head.term);
  other.publish({gone("s")}, answer);
  REQUIRE(answer.size() == 2);
  std::vector<ShardDelta> none;
  CHECK(one.apply(answer[0], none) == ShardStore::Applied::applied);
  CHECK(one.apply(answer[1], none) == ShardStore::Applied::applied);
  CHECK(one.take_lost().size() == 1);
  said.clear();
  one.own(kNode, 5, "s", said);
  one.publish({put("s", 2)}, said);
  REQUIRE_FALSE(said.empty());
  CHECK(other.apply(said.back(), none) == ShardStore::Applied::applied);
  CHECK(other.take_lost().size() == 1);
  one.disown("s");
  one.publish({gone("s")}, said);
  CHECK(one.find("s")->records.size() == 1);
}

// Given the steps instead, it refused the first as outdated and asked for the last anew, for ever
// and ever faster.
TEST_CASE(
    "who comes from another publisher is led to now in one step, and not by way of the past") {
  Writer writer;
  std::vector<ShardDelta> said;
  const auto first = writer.write(put("s", 1));
  writer.write(put("s", 2));
  // Cut off, it published the same content as long ago, under a higher term than that was of.
  ShardStore reader;
  reader.take_over({0, 9}, 5, {""});
  reader.publish({put("s", 1)}, said);
  reader.stop_publishing();
  REQUIRE(reader.find("s")->head.content == first.head.content);
  // And somebody above it publishes on.
  ShardStore next;
  for (const auto& [id, shard] : writer.store.shards()) {
    for (const ShardDelta& delta : shard.log) next.apply(delta, said);
  }
  next.take_over({0, 9}, 9, {""});
  next.restamp_some(10, said);
  const auto way = next.since("s", reader.find("s")->head.content);
  REQUIRE(way.has_value());
  CHECK(reader.apply(*way, said) == ShardStore::Applied::applied);
  CHECK(reader.find("s")->head == next.find("s")->head);
  CHECK(reader.root() == next.root());
  CHECK_FALSE(next.since("s", 12345).has_value());
}
