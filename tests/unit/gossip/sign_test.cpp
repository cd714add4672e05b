#include "gossip/io/sign.hpp"

#include <algorithm>
#include <memory>

#include <doctest/doctest.h>

#include "gossip/core/sync.hpp"

using namespace muster;
using namespace muster::gossip;
using Applied = ShardStore::Applied;

namespace {

constexpr NodeUid kFirst{1, 1};
constexpr NodeUid kSecond{2, 2};
constexpr NodeUid kThief{6, 6};

Key secret(unsigned char fill) {
  Key key{};
  key.fill(fill);
  return key;
}

std::vector<std::byte> bytes(std::string_view text) {
  const auto all = std::as_bytes(std::span{text});
  return {all.begin(), all.end()};
}
RecordWrite put(std::string shard, std::string key, std::string_view value) {
  return {std::move(shard), std::move(key), bytes(value)};
}

/// Keys 1 and 2 are listed.
const std::vector<PublicKey>& both() {
  static const std::vector<PublicKey> listed{public_key(secret(1)), public_key(secret(2))};
  return listed;
}

struct Node {
  explicit Node(std::optional<Key> own = {}, const std::vector<PublicKey>& listed = both(),
                const std::string& cluster = "muster")
      : notary{cluster, listed, own}, store{&notary, cluster} {}

  /// What it says as a publisher.
  std::vector<ShardDelta> write(RecordWrite record) {
    std::vector<ShardDelta> said;
    store.publish({std::move(record)}, said);
    return said;
  }
  Applied hear(const ShardDelta& delta) {
    std::vector<ShardDelta> back;
    return store.apply(delta, back);
  }

  SodiumNotary notary;
  ShardStore store;
};

struct Publisher : Node {
  explicit Publisher(unsigned char key = 1, const NodeUid& uid = kFirst, std::uint32_t epoch = 1,
                     const std::vector<PublicKey>& listed = both())
      : Node{secret(key), listed} {
    store.take_over(uid, epoch, {""});
  }
};

/// Moves all that the server has to the client, as over a stream.
std::size_t pull(const ShardStore& from, ShardStore& to, std::size_t& unproven) {
  SyncServer server;
  SyncClient client;
  for (const auto& chunk : SyncClient::request(to, {})) {
    const auto request = decode_sync(chunk);
    REQUIRE(request.has_value());
    REQUIRE(server.on_request(std::get<SyncRequest>(*request)));
  }
  std::vector<ShardDelta> back;
  std::vector<ShardAnnounce> taken;
  while (!server.done()) {
    const auto chunk = server.next_chunk(from);
    REQUIRE(client.on_chunk(chunk, to, back, taken) != SyncClient::Step::bad);
  }
  unproven = client.unproven();
  return taken.size();
}

}  // namespace

TEST_SUITE_BEGIN("gossip/signed");

TEST_CASE("what a listed key has signed is believed, and no other word") {
  Publisher publisher;
  Node reader;
  const auto said = publisher.write(put("vips", "web", "11.0.0.1"));
  REQUIRE(said.size() == 1);
  const auto altered = [&](auto change) {
    ShardDelta lie = said[0];
    auto proof = std::make_shared<HeadProof>(*lie.head.proof);
    change(lie, *proof);
    if (lie.head.proof != nullptr) lie.head.proof = proof;
    return lie;
  };
  struct Row {
    const char* what;
    ShardDelta delta;
    Applied applied;
  };
  const Row rows[] = {
      {"no signature", altered([](auto& d, auto&) { d.head.proof = nullptr; }), Applied::unproven},
      {"an octet of it is another", altered([](auto&, auto& p) { p.signature[9] ^= std::byte{1}; }),
       Applied::unproven},
      {"another's name on it", altered([](auto&, auto& p) { p.signer = public_key(secret(2)); }),
       Applied::unproven},
      {"a higher term", altered([](auto& d, auto&) { ++d.head.term.counter; }), Applied::unproven},
      {"another publisher", altered([](auto& d, auto&) { d.head.term.publisher = kThief; }),
       Applied::unproven},
      {"a higher version", altered([](auto& d, auto&) { ++d.head.version; }), Applied::unproven},
      {"another shard", altered([](auto& d, auto&) { d.shard = "masters"; }), Applied::unproven},
      {"another digest", altered([](auto&, auto& p) { p.digest = {}; }), Applied::unproven},
      {"another record", altered([](auto& d, auto&) { d.ops[0].value = bytes("10.6.6.6"); }),
       Applied::invalid},
      {"less than all", altered([](auto& d, auto&) { d.ops.clear(); }), Applied::invalid},
  };
  for (const Row& row : rows) {
    CAPTURE(row.what);
    CHECK(reader.hear(row.delta) == row.applied);
    CHECK(reader.store.records() == 0);
    CHECK(reader.store.root() == 0);
  }
  CHECK(reader.hear(said[0]) == Applied::applied);
  Node elsewhere{{}, both(), "another cluster"};
  CHECK(elsewhere.hear(said[0]) == Applied::unproven);
}

// Found in half a minute by looking for four keys; as many more as one likes.
TEST_CASE("other records of the same 64-bit sum fool the sum, and not the signature") {
  Publisher publisher;
  const auto said = publisher.write(put("vips", "web", "11.0.0.1"));
  ShardDelta spliced = said[0];
  spliced.ops = {{"bank", bytes("10.6.6.6")},
                 {"a2ab2d7", bytes("x")},
                 {"b2df5a9", bytes("x")},
                 {"c369a7d", bytes("x")},
                 {"d3ba3a", bytes("x")}};
  ShardStore unsigned_store;
  std::vector<ShardDelta> back;
  CHECK(unsigned_store.apply(spliced, back) == Applied::applied);
  Node reader;
  CHECK(reader.hear(spliced) == Applied::invalid);
  ShardStore::Records records;
  for (const ShardOp& op : spliced.ops) records.emplace(op.key, *op.value);
  CHECK(reader.store.replace("vips", said[0].head, records, back) == Applied::invalid);
  CHECK(reader.store.records() == 0);
  CHECK(reader.hear(said[0]) == Applied::applied);
}

TEST_CASE("what was signed earlier is stale, also as a whole snapshot") {
  Publisher publisher;
  Node reader;
  const auto first = publisher.write(put("vips", "web", "11.0.0.1"));
  reader.hear(first[0]);
  reader.hear(publisher.write(put("vips", "web", "11.0.0.2"))[0]);
  std::vector<ShardDelta> back;
  CHECK(reader.hear(first[0]) == Applied::stale);
  CHECK(reader.store.replace("vips", first[0].head, {{"web", bytes("11.0.0.1")}}, back) ==
        Applied::stale);
  CHECK(reader.store.find("vips")->records.at("web") == bytes("11.0.0.2"));
}

TEST_CASE("a higher term that nobody listed has signed ends no publisher's") {
  Publisher publisher;
  const auto said = publisher.write(put("vips", "web", "11.0.0.1"));
  ShardStore thief;  // has the group key, and no list
  std::vector<ShardDelta> lies;
  thief.apply(said[0], lies);
  thief.take_over(kThief, 1'000'000, {""});
  thief.publish({put("vips", "web", "10.6.6.6")}, lies);
  REQUIRE_FALSE(lies.empty());
  for (const ShardDelta& lie : lies) CHECK(publisher.hear(lie) == Applied::unproven);
  CHECK(publisher.store.publishing());
  CHECK_FALSE(publisher.store.take_superseded());
  // Nor does it drive the numbers up that the next term and version are made of.
  const auto next = publisher.write(put("vips", "web", "11.0.0.2"));
  CHECK(next[0].head.version == said[0].head.version + 1);
  CHECK(publisher.store.take_over(kFirst, 1, {""}).counter < 10);
}

TEST_CASE("a publisher takes over from another, and both are believed") {
  Publisher first;
  Publisher second{2, kSecond, 1};
  Node reader;
  const auto said = first.write(put("vips", "web", "11.0.0.1"));
  second.hear(said[0]);
  reader.hear(said[0]);
  second.store.take_over(kSecond, 2, {""});
  std::vector<ShardDelta> stamped;
  while (second.store.restamp_some(10, stamped)) {
  }
  REQUIRE(stamped.size() == 1);
  CHECK(stamped[0].ops.empty());
  CHECK(reader.hear(stamped[0]) == Applied::applied);
  CHECK(first.hear(stamped[0]) == Applied::applied);
  CHECK(first.store.take_superseded());
  CHECK(reader.hear(second.write(put("vips", "api", "11.0.0.2"))[0]) == Applied::applied);
  CHECK(reader.store.root() == second.store.root());
}

TEST_CASE("who has no listed key writes nothing, in no way") {
  for (const auto& own : {std::optional<Key>{}, std::optional{secret(3)}}) {
    Node node{own};
    std::vector<ShardDelta> said;
    CHECK_FALSE(node.notary.signs());
    node.store.take_over(kThief, 1, {""});
    node.store.own(kThief, 1, "agent", said);
    node.store.publish({put("vips", "web", "1"), put("agent", "task", "1")}, said);
    node.store.offer(kThief, "claims", {put("", "web", "1")}, said);
    CHECK(said.empty());
    CHECK(node.store.refused() == 3);
    CHECK(node.store.records() == 0);
  }
}

TEST_CASE("shards of one's own and claims are signed like the rest") {
  Node speaker{secret(2)};
  Node reader;
  std::vector<ShardDelta> said;
  speaker.store.own(kSecond, 1, "agent", said);
  speaker.store.publish({put("agent", "task", "1")}, said);
  speaker.store.offer(kSecond, "claims", {put("", "web", "1")}, said);
  REQUIRE(said.size() == 2);
  for (const ShardDelta& delta : said) CHECK(reader.hear(delta) == Applied::applied);
  CHECK(reader.store.records() == 2);
}

TEST_CASE("a bulk transfer brings what is signed, and leaves the lies out") {
  Publisher publisher;
  for (const char* shard : {"a", "b", "c"}) {
    for (const char* key : {"1", "2", "3"}) publisher.write(put(shard, key, "x"));
  }
  ShardStore relay;  // lacks the setting: it believes all, and carries the proofs on
  std::size_t unproven = 0;
  CHECK(pull(publisher.store, relay, unproven) > 0);
  CHECK(relay.records() == 9);
  std::vector<ShardDelta> lies;
  relay.own(kThief, 1, "b", lies);
  relay.publish({put("b", "1", "a lie")}, lies);
  Node reader;
  pull(relay, reader.store, unproven);
  CHECK(unproven > 0);
  CHECK(reader.store.records() == 6);
  CHECK(reader.store.find("b") == nullptr);
  pull(publisher.store, reader.store, unproven);
  CHECK(unproven == 0);
  CHECK(reader.store.root() == publisher.store.root());
}

TEST_CASE("a key is changed for another without a gap") {
  const std::vector<PublicKey> next{public_key(secret(2)), public_key(secret(3))};
  Publisher old;  // key 1, which is about to go
  Publisher heir{2, kSecond, 1};
  for (const char* key : {"1", "2", "3"}) heir.hear(old.write(put("vips", key, "x"))[0]);
  heir.store.take_over(kSecond, 2, {""});
  std::vector<ShardDelta> stamped;
  while (heir.store.restamp_some(10, stamped)) {
  }
  heir.write(put("vips", "4", "x"));
  // Started with the next list: the way there that key 1 has signed would lead it nowhere.
  Node reader{{}, next};
  std::size_t unproven = 0;
  pull(heir.store, reader.store, unproven);
  CHECK(unproven == 0);
  CHECK(reader.store.root() == heir.store.root());
}

TEST_CASE("proofs follow the other fields of a message") {
  Publisher publisher;
  const auto said = publisher.write(put("vips", "web", "11.0.0.1"));
  for (const Item& item : {Item{said[0]}, Item{ShardAnnounce{"vips", said[0].head}}}) {
    const auto decoded = decode(encode(Items{{item}}));
    REQUIRE(decoded.has_value());
    REQUIRE(std::get<Items>(*decoded).items.size() == 1);
    std::visit(
        [&](const auto& read) {
          if constexpr (requires { read.head.proof; }) {
            REQUIRE(read.head.proof != nullptr);
            CHECK(*read.head.proof == *said[0].head.proof);
          }
        },
        std::get<Items>(*decoded).items[0]);
  }
  // Without one, not an octet more than before.
  ShardDelta bare = said[0];
  bare.head.proof = nullptr;
  ByteWriter before;
  before.text(bare.shard);
  write_head(before, bare.head);
  before.u64(bare.base);
  before.varint(bare.ops.size());
  for (const ShardOp& op : bare.ops) write_op(before, op);
  const auto item = encode_item(Item{bare});
  CHECK(std::equal(before.bytes().begin(), before.bytes().end(), item.begin() + 2, item.end()));
  SyncServer server;
  REQUIRE(server.on_request({.all = true, .last = true, .proofs = false, .have = {}}));
  const auto chunk = decode_sync(server.next_chunk(publisher.store));
  REQUIRE(chunk.has_value());
  CHECK_FALSE(std::get<SyncSnapshots>(*chunk).proofs);
}

TEST_CASE("a node is endorsed by a listed key for its own id only") {
  const SodiumNotary publisher{"muster", both(), secret(1)};
  const SodiumNotary other{"muster", both(), {}};
  const std::string text = publisher.endorse("node-1");
  CHECK(text.size() <= kMaxMetadataText);
  CHECK(other.endorsed("node-1", text) == public_key(secret(1)));
  CHECK_FALSE(other.endorsed("node-2", text));
  CHECK_FALSE(other.endorsed("node-1", text.substr(1)));
  CHECK_FALSE(other.endorsed("node-1", ""));
  CHECK(other.endorse("node-1").empty());
  CHECK_FALSE(SodiumNotary("another", both(), {}).endorsed("node-1", text));
}

TEST_SUITE_END();
