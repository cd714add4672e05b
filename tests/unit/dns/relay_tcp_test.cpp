// Forwarded queries that use TCP, to the client or to the upstream.
#include "dns/io/relay.hpp"
#include "dns/io/tcp_connections.hpp"
#include "scripted_upstream.hpp"

using namespace muster;
using namespace muster::dns;
using namespace muster::dns::testing;

TEST_SUITE_BEGIN("dns/relay");

TEST_CASE("a truncated reply is fetched over TCP and returned in full") {
  ScriptedUpstream upstream{
      truncates, [](const Bytes& query, int) { return std::vector<Bytes>{reply_of(query, 2)}; }};
  RunningServer running{with_upstreams({upstream.at()})};
  const Reply reply = ask_udp(running.at(), "www.example.com", type::kA);
  CHECK_FALSE(reply.truncated());
  CHECK(reply.data(1) == Lines{"192.0.2.2"});
  CHECK(upstream.tcp_count() == 1);
}

TEST_CASE("all forwarded and local queries on one TCP connection are answered") {
  ScriptedUpstream upstream{answers_one};
  RunningServer running{with_upstreams({upstream.at()})};
  running.server.apply(complete_delta());
  const UniqueFd client = open_client(running.at(), SOCK_STREAM);
  Bytes all;
  constexpr std::uint16_t kQueries = 300;  // above the limit of concurrent queries
  for (std::uint16_t id = 1; id <= kQueries; ++id) {
    const std::string owner = id % 3 == 0 ? "localhost" : "n" + std::to_string(id) + ".example.com";
    const Bytes one = framed(make_query(name(owner), type::kA, {.id = id}));
    all.insert(all.end(), one.begin(), one.end());
  }
  transmit(client, all);
  shutdown(client.get(), SHUT_WR);  // replies must still arrive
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

TEST_CASE("a TCP client is disconnected if its pending replies exceed the buffer limit") {
  constexpr int kRecords = 4000;  // about 64,000 bytes per reply
  std::atomic<bool> all_pending{false};
  const auto large = [&](const Bytes& query, int) {
    CHECK(eventually([&] { return all_pending.load(); }));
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
  const auto wait_for_metric = [&](const char* metric, double value) {
    const TimePoint start = Clock::now();
    while (counter_value(running.server, metric) != value &&
           Clock::now() - start < std::chrono::seconds{60}) {
      std::this_thread::sleep_for(std::chrono::milliseconds{1});
    }
    return counter_value(running.server, metric) == value;
  };
  CHECK(wait_for_metric("muster_dns_forward_coalesced_total", TcpConnections::kMaxForwarding - 1));
  all_pending = true;
  CHECK(wait_for_metric("muster_dns_tcp_connections", 0));
  CHECK(counter_value(running.server, "muster_dns_tcp_idle_closed_total") == 0);
  // Replies below 1 MiB in total are buffered.
  const UniqueFd second_client = open_client(running.at(), SOCK_STREAM);
  all.resize(16 * one.size());
  transmit(second_client, all);
  for (int i = 0; i < 16; ++i) {
    CHECK(read_message(second_client).size() > std::size_t{16} * kRecords);
  }
}

TEST_CASE("a TCP connection forwards 100 queries at a time, and further queries wait") {
  std::atomic<bool> all_pending{false};
  ScriptedUpstream upstream{[&](const Bytes& query, int) {
    CHECK(eventually([&] { return all_pending.load(); }));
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
  const auto coalesced = [&] {
    return counter_value(running.server, "muster_dns_forward_coalesced_total");
  };
  const TimePoint start = Clock::now();
  while (coalesced() < 99 && Clock::now() - start < std::chrono::seconds{60}) {
    std::this_thread::sleep_for(std::chrono::milliseconds{1});
  }
  // A later query on another connection is forwarded before this connection's 101st.
  const UniqueFd other = open_client(running.at(), SOCK_STREAM);
  transmit(other, one);
  while (coalesced() < 100 && Clock::now() - start < std::chrono::seconds{60}) {
    std::this_thread::sleep_for(std::chrono::milliseconds{1});
  }
  CHECK(coalesced() == 100);
  all_pending = true;
  for (std::size_t i = 0; i < TcpConnections::kMaxForwarding + 1; ++i) {
    CHECK_FALSE(read_message(client).empty());
  }
}

TEST_CASE("slow names can hold 256 TCP connections to upstreams, and no more") {
  auto listeners = bind_listeners(ip("127.0.0.1"), std::nullopt, 1);
  REQUIRE(listeners.has_value());
  Upstream upstream{listeners->front().endpoint};
  upstream.tcp_only = true;
  RunningServer running{with_upstreams({upstream})};
  const UniqueFd client = open_client(running.at(), SOCK_DGRAM);
  std::vector<UniqueFd> held;
  int asked = 0;
  // The responses to the fast names keep the upstream from counting as silent.
  const auto ask_and_count_held = [&] {
    for (const char* const prefix : {"fast", "slow", "slow", "slow", "slow"}) {
      const std::string owner = prefix + std::to_string(++asked) + ".example.com";
      transmit(client, make_query(name(owner), type::kA, {}));
    }
    for (pollfd listener{listeners->front().tcp.get(), POLLIN, 0}; poll(&listener, 1, 2) > 0;) {
      UniqueFd connection{accept4(listener.fd, nullptr, nullptr, SOCK_CLOEXEC)};
      const Bytes query = read_message(connection);
      if (query.empty()) continue;
      if (query[kHeaderSize + 1] == std::byte{'s'}) {
        held.push_back(std::move(connection));
      } else {
        const Bytes reply = framed(reply_of(query, 1));
        send(connection.get(), reply.data(), reply.size(), MSG_NOSIGNAL);
      }
    }
    std::erase_if(held, [](const UniqueFd& connection) {
      pollfd closed{connection.get(), POLLRDHUP, 0};
      return poll(&closed, 1, 0) > 0;
    });
    return held.size();
  };
  CHECK(eventually([&] { return ask_and_count_held() >= 256; }));
  for (int round = 0; round < 5; ++round) CHECK(ask_and_count_held() <= Relay::kMaxTcp);
}

TEST_SUITE_END();
