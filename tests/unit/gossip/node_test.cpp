#include "gossip/io/node.hpp"

#include <algorithm>
#include <array>
#include <cstdio>
#include <map>
#include <optional>
#include <thread>
#include <unistd.h>

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ip/udp.hpp>
#include <doctest/doctest.h>
#include <prometheus/registry.h>

#include "tests/support/netns.hpp"
#include "tests/support/text_match.hpp"

using namespace muster;
using namespace muster::gossip;
using namespace std::chrono_literals;

namespace {

// One that UDP and TCP can have, below those that the kernel gives to other tests' connections.
Endpoint free_endpoint() {
  constexpr unsigned kFirst = 12'000;
  constexpr unsigned kPorts = 20'000;
  static unsigned next = static_cast<unsigned>(::getpid()) * 16;
  const auto loopback = boost::asio::ip::address_v4::loopback();
  for (unsigned attempt = 0;; ++attempt) {
    REQUIRE(attempt < kPorts);
    const auto port = static_cast<std::uint16_t>(kFirst + next++ % kPorts);
    boost::asio::io_context context;
    boost::asio::ip::udp::socket datagrams{context, boost::asio::ip::udp::v4()};
    boost::asio::ip::tcp::acceptor stream{context, boost::asio::ip::tcp::v4()};
    boost::system::error_code taken;
    datagrams.bind({loopback, port}, taken);
    if (!taken) stream.bind({loopback, port}, taken);
    if (!taken) return {*IpAddress::parse("127.0.0.1"), *Port::from(port)};
  }
}

struct Running {
  boost::asio::io_context control;
  prometheus::Registry registry;
  std::map<std::string, std::vector<std::byte>> records;
  std::size_t superseded = 0;
  std::optional<std::size_t> records_at_shard_loss;
  std::optional<Endpoint> yielded_to;
  std::vector<std::string> problems;
  std::unique_ptr<Node> node;
  Endpoint at = free_endpoint();

  std::size_t longest_batch = 0;

  void start(std::size_t number, std::vector<Endpoint> join, std::vector<Key> keys) {
    NodeOptions options;
    options.join = std::move(join);
    options.keys = std::move(keys);
    start(number, std::move(options));
  }
  void start(std::size_t number, NodeOptions options) {
    options.listen = at;
    options.id = NodeId{"00000000-0000-4000-8000-00000000000" + std::to_string(number)};
    options.agent = AgentId{"agent-" + std::to_string(number)};
    options.metadata = {{"observer", "auto"}};
    NodeCallbacks callbacks;
    callbacks.on_records = [this](std::vector<RecordWrite> writes) {
      longest_batch = std::max(longest_batch, writes.size());
      for (auto& write : writes) {
        if (write.value) {
          records[write.shard + "/" + write.key] = *write.value;
        } else {
          records.erase(write.shard + "/" + write.key);
        }
      }
    };
    callbacks.on_superseded = [this] { ++superseded; };
    callbacks.on_shard_lost = [this](const auto&) { records_at_shard_loss = records.size(); };
    callbacks.on_yield = [this](Endpoint other) { yielded_to = other; };
    callbacks.on_problem = [this](std::string problem) { problems.push_back(std::move(problem)); };
    auto started =
        Node::start(std::move(options), std::move(callbacks), control.get_executor(), registry);
    REQUIRE(started.has_value());
    node = std::move(*started);
  }
  std::size_t alive() const {
    const auto all = node->members();
    return static_cast<std::size_t>(std::ranges::count(*all, MemberStatus::alive, &Member::status));
  }
};

// Answers every question for an IPv4 address with the same one, or that the name is not there.
class TinyDns {
 public:
  TinyDns() : socket_{context_, {boost::asio::ip::address_v4::loopback(), 0}} {
    socket_.non_blocking(true);
  }
  Endpoint at() const {
    return {*IpAddress::parse("127.0.0.1"), *Port::from(socket_.local_endpoint().port())};
  }
  void poll() {
    std::array<char, 512> buffer{};
    boost::asio::ip::udp::endpoint from;
    ErrorCode error;
    const auto size = socket_.receive_from(boost::asio::buffer(buffer), from, 0, error);
    if (error || size < 17) return;
    const std::string question{buffer.data(), size};
    const std::size_t end = question.find('\0', 12) + 5;
    const bool answers = address && question[end - 3] == 1;
    std::string reply = question.substr(0, 2) + "\x81" + (address ? '\x80' : '\x83');
    reply += std::string{"\0\1\0", 3} + (answers ? '\1' : '\0') + std::string(4, '\0');
    reply += question.substr(12, end - 12);
    if (answers) {
      reply += std::string{"\xc0\x0c\0\1\0\1\0\0\0\5\0\4", 12};
      reply.append(address->begin(), address->end());
    }
    ++asked;
    socket_.send_to(boost::asio::buffer(reply), from, 0, error);
  }
  std::optional<IpAddress::V4> address;
  std::size_t asked = 0;

 private:
  boost::asio::io_context context_;
  boost::asio::ip::udp::socket socket_;
};

Key key(unsigned char fill) {
  Key k{};
  k.fill(fill);
  return k;
}

// Polls; the limit is for a machine under load, what is measured is elsewhere.
template <class Done>
bool eventually(std::vector<Running*> nodes, Done done) {
  const auto end = Clock::now() + 90s;
  while (Clock::now() < end) {
    for (Running* running : nodes) {
      running->control.restart();
      running->control.poll();
    }
    if (done()) return true;
    std::this_thread::yield();
  }
  return false;
}

}  // namespace

TEST_CASE("a node that could be read or fooled by the network does not start") {
  boost::asio::io_context control;
  prometheus::Registry registry;
  NodeOptions options;
  options.listen = *Endpoint::parse("0.0.0.0:1");
  options.id = NodeId{"00000000-0000-4000-8000-000000000001"};
  CHECK(Node::start(options, {}, control.get_executor(), registry).error() ==
        boost::system::errc::permission_denied);
  options.listen = free_endpoint();
  for (const std::string name : {"", "host", ":1", "host:", "host:0", "a:b:1", "host:65536"}) {
    CAPTURE(name);
    options.id = NodeId{"00000000-0000-4000-8000-000000000001"};
    options.join_names = {name};
    CHECK(Node::start(options, {}, control.get_executor(), registry).error() ==
          boost::system::errc::invalid_argument);
  }
  options.join_names.clear();
  options.id = NodeId{"not a uuid"};
  CHECK(Node::start(options, {}, control.get_executor(), registry).error() ==
        boost::system::errc::invalid_argument);
}

TEST_CASE("the loss of a shard is reported before the records of its new owner") {
  Running first;
  Running second;
  // The first node retries its join, so both nodes own the shard before they meet.
  first.start(1, {second.at}, {key(7)});
  first.node->own("shard");
  first.node->publish({{"shard", "owner", std::vector{std::byte{1}}}});
  CHECK(eventually({&first}, [end = Clock::now() + 100ms] { return Clock::now() > end; }));
  second.start(2, {}, {key(7)});
  second.node->own("shard");
  second.node->publish({{"shard", "owner", std::vector{std::byte{2}}}});

  const auto has_lost = [](const Running& running) {
    return running.records_at_shard_loss && running.records.contains("shard/owner");
  };
  REQUIRE(eventually({&first, &second}, [&] { return has_lost(first) || has_lost(second); }));
  CHECK((has_lost(first) ? first : second).records_at_shard_loss == 0U);
}

TEST_CASE("discard() cancels a queued takeover, but no other queued work") {
  constexpr std::size_t kOwnRecords = 3'000;
  const std::vector value{std::byte{1}};
  Running running;
  running.start(1, {}, {key(7)});
  Node& node = *running.node;
  node.own("own");
  std::optional<std::map<std::string, std::size_t>> records_by_shard;
  const auto take_snapshot = [&] {
    records_by_shard.reset();
    node.snapshot([&](const std::vector<RecordWrite>& records) {
      records_by_shard.emplace();
      for (const RecordWrite& record : records) ++(*records_by_shard)[record.shard];
    });
  };
  const auto has_snapshot = [&] { return records_by_shard.has_value(); };
  // On a busy machine, the queue may drain before this thread looks. Each round therefore queues
  // more writes than the last.
  bool tags_overtook_writes = false;
  for (int round = 0; round < 100 && !tags_overtook_writes; ++round) {
    const std::map<std::string, std::string> tags{{"round", std::to_string(round)}};
    std::vector<RecordWrite> writes;
    for (std::size_t i = 0; i < kOwnRecords; ++i) {
      writes.push_back({"own", std::to_string(i), std::vector{static_cast<std::byte>(round)}});
    }
    for (int copy = 0; copy <= round; ++copy) node.publish(writes);
    node.begin_publishing({"tasks"});
    node.publish({{"tasks/stale", "task", value}});
    node.stop_publishing();
    node.discard({"tasks"}, NodeId{});
    take_snapshot();
    node.set_metadata(tags);
    REQUIRE(eventually({}, [&] { return node.members()->front().metadata == tags; }));
    running.control.restart();
    running.control.poll();
    tags_overtook_writes = !has_snapshot();
    REQUIRE(eventually({&running}, has_snapshot));
    CHECK(*records_by_shard == std::map<std::string, std::size_t>{{"own", kOwnRecords}});
  }
  CHECK(tags_overtook_writes);

  node.publish(std::vector<RecordWrite>(kOwnRecords, {"own", "0", value}));
  node.begin_publishing({"tasks"});
  node.publish({{"tasks/stale", "task", value}});
  node.discard({"tasks"}, NodeId{});
  node.begin_publishing({"tasks"});
  node.publish({{"tasks/current", "task", value}});
  take_snapshot();
  REQUIRE(eventually({&running}, has_snapshot));
  CHECK(*records_by_shard ==
        std::map<std::string, std::size_t>{{"own", kOwnRecords}, {"tasks/current", 1}});
}

TEST_CASE("five nodes find each other, see one leave and one stop, and share records") {
  std::vector<std::unique_ptr<Running>> nodes;
  std::vector<Running*> all;
  for (std::size_t i = 0; i < 5; ++i) {
    nodes.push_back(std::make_unique<Running>());
    all.push_back(nodes.back().get());
    nodes[i]->start(i + 1, {nodes[0]->at}, {key(7)});
  }
  REQUIRE(eventually(all, [&] {
    return std::all_of(all.begin(), all.end(), [](const Running* n) { return n->alive() == 5; });
  }));
  nodes[1]->node->begin_publishing({""});
  std::vector<RecordWrite> writes;
  for (int i = 0; i < 2000; ++i) {
    writes.push_back({"agent/" + std::to_string(i % 20), "task-" + std::to_string(i),
                      std::vector<std::byte>(200, static_cast<std::byte>(i & 0xFF))});
  }
  nodes[1]->node->publish(writes);
  CHECK(eventually(all, [&] {
    return std::ranges::all_of(all, [&](const Running* n) {
      return n->records.size() == (n == all[1] ? 0 : 2000);  // nobody is told its own
    });
  }));
  nodes[2]->node->begin_publishing({""});
  CHECK(eventually(all, [&] { return nodes[1]->superseded == 1; }));
  nodes[4]->node->stop();
  CHECK(eventually(all, [&] { return nodes[0]->alive() == 4; }));
  const auto members = nodes[0]->node->members();
  CHECK(members->back().status == MemberStatus::left);
  CHECK(members->back().agent == AgentId{"agent-5"});
  // What goes on disk: the living first, and never this node itself.
  const auto last = nodes[0]->node->last_members();
  REQUIRE(last.size() == 4);
  CHECK(last.back() == nodes[4]->at);
  CHECK(std::find(last.begin(), last.end(), nodes[0]->at) == last.end());
  // One round trip every five seconds or so, and a figure a second.
  CHECK(eventually(all, [&] {
    const auto stats = nodes[3]->node->stats();
    return stats.round_trip && stats.packets_sent > 0 && stats.packets_received > 0 &&
           stats.members_alive == 4 && stats.records == 2000 && stats.sync_bytes > 0;
  }));
}

TEST_CASE("a node that listens at [::] is found by its IPv4 address, and finds others by theirs") {
  Running every;
  Running other;
  NodeOptions options;
  options.keys = {key(7)};
  const Port port = every.at.port;
  options.advertised = {every.at};
  every.at = Endpoint{IpAddress{IpAddress::V6{}}, port};
  every.start(1, options);
  other.start(2, {options.advertised.front()}, {key(7)});
  CHECK(eventually({&every, &other}, [&] { return every.alive() == 2 && other.alive() == 2; }));
}

TEST_CASE("a node with an address of each family is reached by those that have one alone") {
  MUSTER_NEEDS_NETNS();
  const muster::testing::Netns machine;
  Running both;
  Running v4;
  Running v6;
  const auto at_v6 = [](const Running& node) {
    return Endpoint{*IpAddress::parse("::1"), node.at.port};
  };
  NodeOptions options;
  options.listen_also = {at_v6(both), *Endpoint::parse("[fd00::9]:61420")};  // not of this machine
  options.keys = {key(7)};
  machine.run([&] { both.start(1, options); });
  machine.run([&] { v4.start(2, {both.at}, {key(7)}); });
  v6.at = at_v6(v6);
  machine.run([&] { v6.start(3, {at_v6(both)}, {key(7)}); });
  const std::vector<Running*> all{&both, &v4, &v6};
  CHECK(eventually(all, [&] { return both.alive() == 3 && v6.alive() == 3 && v4.alive() == 3; }));
  CHECK(both.node->members()->front().endpoints == std::vector{both.at, at_v6(both)});
  CHECK(std::ranges::any_of(both.problems, [](const std::string& problem) {
    return problem.find("[fd00::9]:61420") != std::string::npos;
  }));
}

TEST_CASE("a node with a new identity takes the place of the former one in the list") {
  Running first;
  Running second;
  first.start(1, {}, {key(7)});
  second.start(2, {first.at}, {key(7)});
  REQUIRE(eventually({&first, &second}, [&] { return first.alive() == 2; }));
  second.node->stop();
  REQUIRE(eventually({&first}, [&] { return first.alive() == 1; }));
  CHECK(first.node->members()->size() == 2);
  CHECK(first.node->members() == first.node->members());  // the same list while nothing changes
  Running again;
  again.at = second.at;
  NodeOptions options;
  options.join = {first.at};
  options.keys = {key(7)};
  options.epoch = 2;
  again.start(3, std::move(options));
  REQUIRE(eventually({&first, &again}, [&] { return first.alive() == 2; }));
  const auto members = first.node->members();
  REQUIRE(members->size() == 2);
  CHECK(members->back().id == NodeId{"00000000-0000-4000-8000-000000000003"});
}

TEST_CASE("a node joins by a name, asked again until somebody answers there") {
  TinyDns dns;
  Running first;
  Running second;
  first.start(1, {}, {});
  NodeOptions options;
  options.join_names = {"muster.test:" + std::to_string(first.at.port.number())};
  options.name_servers = {dns.at()};
  second.start(2, std::move(options));
  const std::vector<Running*> both{&first, &second};
  const auto while_asked = [&](auto done) {
    return eventually(both, [&] {
      dns.poll();
      return done();
    });
  };
  REQUIRE(while_asked([&] { return !second.problems.empty(); }));
  CHECK(second.problems[0].find("muster.test") != std::string::npos);
  CHECK(second.alive() == 1);
  dns.address = {127, 0, 0, 1};
  CHECK(while_asked([&] { return first.alive() == 2 && second.alive() == 2; }));
}

namespace {

/// Replicates the records to an existing and a new node. Returns the statistics of all three nodes.
std::vector<NodeStats> share_100000_records(int shards) {
  Running publisher;
  Running reader;
  Running late;
  publisher.start(1, {}, {key(3)});
  reader.start(2, {publisher.at}, {key(3)});
  std::vector<Running*> all{&publisher, &reader};
  REQUIRE(eventually(all, [&] { return publisher.alive() == 2 && reader.alive() == 2; }));
  std::vector<RecordWrite> writes;
  for (int i = 0; i < 100'000; ++i) {
    writes.push_back({"agent/" + std::to_string(i % shards), "task-" + std::to_string(i),
                      std::vector<std::byte>(120, static_cast<std::byte>(i & 0xFF))});
  }
  publisher.node->begin_publishing({""});
  publisher.node->publish(std::move(writes));
  std::optional<std::size_t> snapshot;
  publisher.node->snapshot([&](std::vector<RecordWrite> records) { snapshot = records.size(); });
  CHECK(eventually(all, [&] { return reader.records.size() == 100'000; }));
  CHECK(eventually(all, [&] { return snapshot.has_value(); }));
  CHECK(snapshot == 100'000);  // asked for after the writes, so it holds them
  late.start(3, {publisher.at}, {key(3)});
  all.push_back(&late);
  CHECK(eventually(all, [&] { return late.records.size() == 100'000; }));
  std::size_t told = 0;
  CHECK(eventually(all, [&] {
    told = 0;
    for (const Running* n : all) told += n->node->stats().records == 100'000;
    return told == all.size();
  }));
  std::vector<NodeStats> stats;
  for (const Running* n : all) {
    CHECK(n->longest_batch <= kRecordsAtOnce);
    stats.push_back(n->node->stats());
  }
  return stats;
}

/// Checks that no node stalled for `limit` or was suspected of failure. Needs an idle machine.
void check_heartbeats_on_time(const std::vector<NodeStats>& nodes,
                              std::chrono::milliseconds limit) {
  for (const NodeStats& stats : nodes) {
    MESSAGE("longest step ", stats.longest_step.count() / 1000, " us of CPU, a heartbeat late by ",
            stats.worst_lateness.count() / 1000, " us");
    // In CPU time, with sanitizers and what a hypervisor takes: 30 to 140 ms. Work that is not
    // done in slices takes seconds here.
    CHECK(stats.longest_step < limit);
    CHECK(stats.worst_lateness < limit);
    CHECK(stats.alerts_raised == 0);
    CHECK(stats.verdicts == 0);
  }
}

}  // namespace

TEST_CASE("100,000 records in many shards replicate to an existing and a new node") {
  share_100000_records(1000);
}

TEST_CASE("100,000 records in one shard replicate to an existing and a new node") {
  share_100000_records(1);
}

TEST_CASE("100,000 records published and fetched by a newcomer delay no heartbeat") {
  check_heartbeats_on_time(share_100000_records(1000), 500ms);
}

TEST_CASE("100,000 records of one shard, as VIPs are, delay no heartbeat either") {
  // It is taken in one step, which without sanitizers is a few heartbeats' time at most.
  check_heartbeats_on_time(share_100000_records(1), 1500ms);
}

TEST_CASE("keys rotate while the cluster runs, and a wrong one is refused by name") {
  Running a;
  Running b;
  Running stranger;
  a.start(1, {}, {key(1)});
  b.start(2, {a.at}, {key(1)});
  const std::vector<Running*> all{&a, &b};
  REQUIRE(eventually(all, [&] { return a.alive() == 2 && b.alive() == 2; }));
  for (Running* n : all) CHECK(n->node->set_keys({key(1), key(2)}));
  for (Running* n : all) CHECK(n->node->set_keys({key(2), key(1)}));
  for (Running* n : all) CHECK(n->node->set_keys({key(2)}));
  stranger.start(3, {a.at}, {key(1)});
  CHECK(eventually({&a, &b, &stranger},
                   [&] { return !a.problems.empty() && !stranger.problems.empty(); }));
  CHECK(a.alive() == 2);
  CHECK(b.alive() == 2);
  CHECK(stranger.alive() == 1);
}

TEST_CASE("connections that say nothing make room for the next one, the oldest first") {
  using boost::asio::ip::tcp;
  Running a;
  a.start(1, {}, {key(1)});
  std::vector<tcp::socket> silent;
  for (int i = 0; i < 33; ++i) {  // one more than a node takes
    silent.emplace_back(a.control);
    silent.back().connect({boost::asio::ip::address_v4::loopback(), a.at.port.number()});
    silent.back().non_blocking(true);
  }
  std::vector<std::size_t> closed;
  CHECK(eventually({&a}, [&] {
    for (std::size_t i = 0; i < silent.size(); ++i) {
      char octet = 0;
      ErrorCode error;
      silent[i].read_some(boost::asio::buffer(&octet, 1), error);
      if (error != boost::asio::error::would_block) closed.push_back(i);
    }
    return !closed.empty();
  }));
  CHECK(closed == std::vector<std::size_t>{0});
}

TEST_CASE("another cluster's name and a duplicate id are named in the logs of both sides") {
  const auto says = [](const Running& running, const std::vector<std::string>& parts) {
    return std::any_of(running.problems.begin(), running.problems.end(), [&](const auto& problem) {
      return muster::testing::has_in_order(problem, parts);
    });
  };
  Running a;
  Running b;
  Running other;
  Running twin;
  a.start(1, {}, {key(1)});
  b.start(2, {a.at}, {key(1)});
  REQUIRE(eventually({&a, &b}, [&] { return a.alive() == 2 && b.alive() == 2; }));
  NodeOptions options;
  options.cluster = "elsewhere";
  options.join = {a.at};
  options.keys = {key(1)};
  other.start(3, std::move(options));
  CHECK(eventually({&a, &other}, [&] {
    return says(a, {"127.0.0.1:", "gossip.cluster"}) &&
           says(other, {"127.0.0.1 ", "gossip.cluster"});
  }));
  CHECK(a.alive() == 2);
  // Both are young: which of the two yields is a matter of luck.
  twin.start(2, {a.at}, {key(1)});
  const std::string id = "00000000-0000-4000-8000-000000000002";
  CHECK(eventually({&a, &b, &twin}, [&] {
    return says(b, {to_string(twin.at), id}) && says(twin, {to_string(b.at), id}) &&
           (b.yielded_to == twin.at) != (twin.yielded_to == b.at);
  }));
  CHECK(eventually({&a, &b, &twin}, [&] { return a.alive() == 2; }));
}

TEST_CASE("of two nodes of one image, alone together, one is told to be another node") {
  Running a;
  Running b;
  a.start(1, {b.at}, {key(1)});
  b.start(1, {a.at}, {key(1)});
  REQUIRE(eventually({&a, &b}, [&] { return a.yielded_to || b.yielded_to; }));
  Running& newcomer = a.yielded_to ? a : b;
  Running& other = a.yielded_to ? b : a;
  CHECK(newcomer.yielded_to == other.at);
  newcomer.node->stop();
  newcomer.start(2, {other.at}, {key(1)});
  CHECK(eventually({&a, &b}, [&] { return a.alive() == 2 && b.alive() == 2; }));
  CHECK_FALSE(other.yielded_to);
}

TEST_CASE("where only TCP is closed a newcomer says why it gets no state, until it gets it") {
  MUSTER_NEEDS_NETNS();
  const muster::testing::Netns machine;
  Running publisher;
  Running newcomer;
  machine.shell(
      "nft 'add table inet f; add chain inet f in { type filter hook input priority 0; }; "
      "add rule inet f in tcp dport " +
      std::to_string(publisher.at.port.number()) + " drop'");
  machine.run([&] { publisher.start(1, {}, {key(1)}); });
  publisher.node->begin_publishing({""});
  std::vector<RecordWrite> writes;
  for (int i = 0; i < 100; ++i) {
    writes.push_back({"s" + std::to_string(i), "key", std::vector<std::byte>(1)});
  }
  publisher.node->publish(std::move(writes));
  machine.run([&] { newcomer.start(2, {publisher.at}, {key(1)}); });
  const std::vector<Running*> both{&publisher, &newcomer};
  std::string expected;
  REQUIRE(eventually(both, [&] {
    expected = newcomer.node->stats().sync_problem;
    return !expected.empty();
  }));
  CHECK(muster::testing::has_in_order(
      expected, {"127.0.0.1", "TCP", std::to_string(publisher.at.port.number()), "unreachable"}));
  CHECK(newcomer.alive() == 2);
  CHECK(eventually(both, [&] { return std::ranges::count(newcomer.problems, expected) > 0; }));
  machine.shell("nft delete table inet f");
  CHECK(eventually(both, [&] { return newcomer.records.size() == 100; }));
  CHECK(eventually(both, [&] { return newcomer.node->stats().sync_problem.empty(); }));
}

TEST_CASE("noise from many addresses and ports is named in a few lines") {
  using boost::asio::ip::udp;
  Running a;
  a.start(1, {}, {key(1)});
  const std::array<char, 2> later_version{'\x71', 0};
  const auto knock = [&](std::uint8_t host) {
    const boost::asio::ip::address_v4 from{{127, 0, 0, host}};
    udp::socket socket{a.control, udp::endpoint{from, 0}};
    socket.send_to(boost::asio::buffer(later_version),
                   {boost::asio::ip::address_v4::loopback(), a.at.port.number()});
  };
  for (int i = 0; i < 30; ++i) knock(2);
  for (std::uint8_t i = 0; i < 30; ++i) knock(static_cast<std::uint8_t>(3 + i));
  const auto refused = [&] {
    const auto by_cause = a.node->stats().refused;
    const auto found = by_cause.find("wrong_version");
    return found == by_cause.end() ? 0 : found->second;
  };
  REQUIRE(eventually({&a}, [&] { return refused() == 60; }));
  eventually({&a}, [] { return true; });  // what was said before that was counted
  CHECK(a.problems.size() == 21);
  CHECK(std::ranges::count_if(a.problems, [](const std::string& problem) {
          return muster::testing::has_in_order(problem, {"127.0.0.2:", "version"});
        }) == 1);
  CHECK(a.problems.back().find("muster_gossip_datagrams_dropped_total") != std::string::npos);
}

TEST_CASE("a key is 64 hexadecimal digits and nothing else") {
  CHECK(parse_key("").has_error());
  CHECK(parse_key("abc").has_error());
  CHECK(parse_key(std::string(63, 'a') + "x").has_error());
  CHECK(parse_key(std::string(66, 'a')).has_error());
  const auto parsed = parse_key(" " + std::string(64, 'a') + "\n");
  REQUIRE(parsed.has_value());
  CHECK((*parsed)[31] == 0xAA);
}
