// Names of others, asked for or fetched over TCP.
#include "dns/io/tcp_connections.hpp"
#include "scripted_upstream.hpp"

using namespace muster;
using namespace muster::dns;
using namespace muster::dns::testing;

TEST_SUITE_BEGIN("dns/relay");

TEST_CASE("a truncated reply is fetched over TCP, and whole for who can take it") {
  ScriptedUpstream upstream{
      truncates, [](const Bytes& query, int) { return std::vector<Bytes>{reply_of(query, 2)}; }};
  RunningServer running{with_upstreams({upstream.at()})};
  const Reply reply = ask_udp(running.at(), "www.example.com", type::kA);
  CHECK_FALSE(reply.truncated());
  CHECK(reply.data(1) == Lines{"192.0.2.2"});
  CHECK(upstream.tcp_count() == 1);
}

TEST_CASE("forwarded and own queries of one TCP connection are all answered, as they come") {
  ScriptedUpstream upstream{answers_one};
  RunningServer running{with_upstreams({upstream.at()})};
  running.server.apply(complete_delta());
  const UniqueFd client = open_client(running.at(), SOCK_STREAM);
  Bytes all;
  constexpr std::uint16_t kQueries = 300;  // more than may be under way at once
  for (std::uint16_t id = 1; id <= kQueries; ++id) {
    const std::string owner = id % 3 == 0 ? "localhost" : "n" + std::to_string(id) + ".example.com";
    const Bytes one = framed(make_query(name(owner), type::kA, {.id = id}));
    all.insert(all.end(), one.begin(), one.end());
  }
  transmit(client, all);
  shutdown(client.get(), SHUT_WR);  // answers still come
  std::set<std::uint16_t> ids;
  for (std::uint16_t i = 0; i < kQueries; ++i) {
    const auto reply = parse_reply(read_message(client));
    REQUIRE(reply.has_value());
    CHECK(reply->rcode == rcode::kNoError);
    ids.insert(reply->id);
  }
  CHECK(ids.size() == kQueries);
  CHECK(read_exactly(client, 1).empty());
}

TEST_CASE("a TCP client that has more fetched than may wait for it is hung up on") {
  constexpr int kRecords = 4000;  // some 64,000 octets an answer
  std::atomic<bool> all_wait{false};
  const auto large = [&](const Bytes& query, int) {
    CHECK(eventually([&] { return all_wait.load(); }));
    Bytes reply = reply_of(query, 1);
    const Bytes record{reply.end() - 16, reply.end()};
    for (int i = 1; i < kRecords; ++i) reply.insert(reply.end(), record.begin(), record.end());
    reply[6] = static_cast<std::byte>(kRecords >> 8);
    reply[7] = static_cast<std::byte>(kRecords & 0xFF);
    return std::vector<Bytes>{reply};
  };
  ScriptedUpstream upstream{truncates, large};
  RunningServer running{with_upstreams({upstream.at()})};
  const UniqueFd client = open_client(running.at(), SOCK_STREAM);
  const Bytes one = framed(make_query(name("www.example.com"), type::kA, {}));
  Bytes all;
  for (std::size_t i = 0; i < TcpConnections::kMaxForwarding; ++i) {
    all.insert(all.end(), one.begin(), one.end());
  }
  transmit(client, all);
  const auto until = [&](const char* metric, double value) {
    const TimePoint start = Clock::now();
    while (counter_value(running.server, metric) != value &&
           Clock::now() - start < std::chrono::seconds{60}) {
      std::this_thread::sleep_for(std::chrono::milliseconds{1});
    }
    return counter_value(running.server, metric) == value;
  };
  CHECK(until("muster_dns_forward_coalesced_total", TcpConnections::kMaxForwarding - 1));
  all_wait = true;
  CHECK(until("muster_dns_tcp_connections", 0));
  CHECK(counter_value(running.server, "muster_dns_tcp_idle_closed_total") == 0);
  // What stays below 1 MiB waits.
  const UniqueFd patient = open_client(running.at(), SOCK_STREAM);
  all.resize(16 * one.size());
  transmit(patient, all);
  for (int i = 0; i < 16; ++i) CHECK(read_message(patient).size() > std::size_t{16} * kRecords);
}

TEST_CASE("100 questions of a TCP connection are asked of others at a time, the next ones wait") {
  std::atomic<bool> all_wait{false};
  ScriptedUpstream upstream{[&](const Bytes& query, int) {
    CHECK(eventually([&] { return all_wait.load(); }));
    return answers_one(query, 0);
  }};
  RunningServer running{with_upstreams({upstream.at()})};
  const UniqueFd client = open_client(running.at(), SOCK_STREAM);
  const Bytes one = framed(make_query(name("www.example.com"), type::kA, {}));
  Bytes all;
  for (std::size_t i = 0; i < TcpConnections::kMaxForwarding + 1; ++i) {
    all.insert(all.end(), one.begin(), one.end());
  }
  transmit(client, all);
  const auto shared = [&] {
    return counter_value(running.server, "muster_dns_forward_coalesced_total");
  };
  const TimePoint start = Clock::now();
  while (shared() < 99 && Clock::now() - start < std::chrono::seconds{60}) {
    std::this_thread::sleep_for(std::chrono::milliseconds{1});
  }
  // One that came behind them on another connection has its turn before the last of these.
  const UniqueFd other = open_client(running.at(), SOCK_STREAM);
  transmit(other, one);
  while (shared() < 100 && Clock::now() - start < std::chrono::seconds{60}) {
    std::this_thread::sleep_for(std::chrono::milliseconds{1});
  }
  CHECK(shared() == 100);
  all_wait = true;
  for (std::size_t i = 0; i < TcpConnections::kMaxForwarding + 1; ++i) {
    CHECK_FALSE(read_message(client).empty());
  }
}

TEST_SUITE_END();
