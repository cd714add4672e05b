// Ordered upstreams, truncated responses, and the cache after a failover.

#include "base/rng.hpp"
#include "dns/core/loop_probe.hpp"
#include "dns/core/upstream_query.hpp"
#include "forwarder_scene.hpp"
#include "tests/support/seeds.hpp"

using namespace muster;
using namespace muster::dns;
using namespace muster::dns::testing;
using namespace std::chrono_literals;

TEST_SUITE_BEGIN("dns/forwarder");

namespace {

ForwarderOptions in_order(std::vector<Upstream> upstreams = {upstream(1), upstream(2)}) {
  ForwarderOptions options = asking(std::move(upstreams));
  options.ordered_upstreams = true;
  options.cache_octets = 1 << 20;
  return options;
}

/// Runs the timers until a query is sent to the upstream with this index.
Forwarder::Send run_until_sent_to(Scene& scene, std::size_t index) {
  for (;;) {
    for (const auto& send : scene.sends()) {
      if (send.upstream == index) return send;
    }
    REQUIRE(scene.forwarder.next_deadline());
    scene.now = *scene.forwarder.next_deadline();
    scene.forwarder.on_time(scene.now, scene.actions);
  }
}

/// Returns the number of records that the cache serves for the name.
std::size_t cached_records(Scene& scene, std::string_view host) {
  const Bytes message = make_query(name(host), type::kA, {.id = 7});
  Query query;
  REQUIRE(parse_query(message, query) == QueryVerdict::ok);
  Bytes response(kDefaultUdpSize);
  const auto hit = scene.forwarder.cached(scene.now, message, query, Transport::udp, response);
  if (!hit) return 0;
  response.resize(hit->size);
  const auto parsed = parse_reply(response);
  return parsed ? parsed->records.size() : 0;
}

Bytes nxdomain_with_soa(const Bytes& query) {
  Bytes plain = query;
  remove_opt(plain);
  Bytes reply = reply_of(plain, rcode::kNxDomain, 0);
  reply[9] = std::byte{1};
  const Bytes soa =
      bytes_of(std::string{"\0\0\6\0\1\0\0\1\0\0\x16\0\0", 13} + std::string(20, '\1'));
  reply.insert(reply.end(), soa.begin(), soa.end());
  return reply;
}

}  // namespace

TEST_CASE("a silent first upstream delays one query by 2 s, and later ones by 50 ms") {
  Scene scene{in_order()};
  for (const Duration expected : {2000ms, 50ms}) {
    const TimePoint start = scene.now;
    scene.ask("n" + std::to_string(expected.count()) + ".example", 1);
    const auto fallback = run_until_sent_to(scene, 1);
    CHECK(scene.now - start == expected);
    scene.reply_to(fallback, reply_of(fallback.query));
    CHECK(scene.only_reply().rcode == rcode::kNoError);
  }
  CHECK_FALSE(scene.actions.suspects.empty());
}

TEST_CASE("a silent first upstream gets more than its measured round trip") {
  for (const Duration round_trip : {80ms, 120ms, 300ms, 1300ms}) {
    CAPTURE(round_trip.count());
    Scene scene{in_order()};
    const auto resolve_at_first = [&](const std::string& host) {
      scene.ask(host, 1);
      const auto first = scene.only_send();
      for (Duration waited{}; waited < round_trip; waited += 10ms) scene.advance(10ms);
      for (const auto& send : scene.sends()) CHECK(send.upstream == 0);
      scene.reply_to(first, reply_of(first.query));
    };
    resolve_at_first("before.corp.example");
    scene.now += 1s;
    scene.ask("external.example", 1);
    const auto fallback = run_until_sent_to(scene, 1);
    scene.reply_to(fallback, reply_of(fallback.query));
    REQUIRE(scene.forwarder.health(0).is_silent(scene.now));
    resolve_at_first("after.corp.example");
  }
}

TEST_CASE("a slow lookup continues after a stale response, and refreshes the entry") {
  ForwarderOptions options = in_order({upstream(1)});
  SUBCASE("ordered") {}
  SUBCASE("hedged") {
    options.ordered_upstreams = false;
  }
  Scene scene{options};
  scene.ask("db.example", 1);
  auto send = scene.only_send();
  scene.reply_to(send, reply_of(send.query, rcode::kNoError, 1));
  scene.replies();
  scene.now += 1h;
  scene.ask("db.example", 1);
  send = scene.only_send();
  for (int step = 0; step < 18; ++step) scene.advance(100ms);
  CHECK(scene.only_reply().records.size() == 1);
  for (int step = 0; step < 12; ++step) scene.advance(100ms);
  scene.reply_to(send, reply_of(send.query, rcode::kNoError, 2));
  CHECK(scene.replies().empty());
  CHECK(cached_records(scene, "db.example") == 2);
  CHECK(scene.forwarder.in_flight() == 0);
}

TEST_CASE("a fallback's answer is cached for a minute after a refusal, and 1 s after an error") {
  for (const std::uint16_t code : {rcode::kRefused, rcode::kServFail}) {
    Scene scene{in_order()};
    scene.ask("www.example", 1);
    auto send = scene.only_send();
    scene.reply_to(send, reply_of(send.query, code, 0));
    send = scene.only_send();
    scene.reply_to(send, reply_of(send.query));
    scene.now += 30s;
    CHECK(cached_records(scene, "www.example") == (code == rcode::kRefused ? 1 : 0));
  }
}

TEST_CASE("a first upstream that responds to a probe has 4 s for a slow name") {
  Scene scene{in_order()};
  const TimePoint start = scene.now;
  scene.ask("slow.example", 1);
  scene.advance(300ms);
  REQUIRE(scene.actions.suspects == std::vector<std::size_t>{0});
  scene.forwarder.health(0).record_response(scene.now);
  run_until_sent_to(scene, 1);
  CHECK(scene.now - start >= 4s);
}

TEST_CASE("a first upstream that responded late has 4 s for as long as it needs them") {
  Scene scene{in_order()};
  scene.ask("first.example", 1);
  const auto fallback = run_until_sent_to(scene, 1);
  scene.reply_to(fallback, reply_of(fallback.query));
  scene.forwarder.health(0).record_late_response(scene.now);
  for (const std::string host : {"a.example", "b.example"}) {
    scene.now += 4min;
    scene.ask(host, 1);
    const auto first = run_until_sent_to(scene, 0);
    scene.advance(3s);
    for (const auto& send : scene.sends()) CHECK(send.upstream == 0);
    scene.reply_to(first, reply_of(first.query));
  }
  scene.now += 6min;
  const TimePoint start = scene.now;
  scene.ask("dead.example", 1);
  run_until_sent_to(scene, 1);
  CHECK(scene.now - start == 2s);
}

TEST_CASE("a distant upstream that drops some queries keeps its place after one late response") {
  Scene scene{in_order()};
  const auto ask_fallback = [&scene](const std::string& host) {
    scene.ask(host, 1);
    const auto fallback = run_until_sent_to(scene, 1);
    scene.reply_to(fallback, reply_of(fallback.query));
  };
  ask_fallback("dropped.example");
  ask_fallback("first.corp.example");
  scene.advance(30ms);
  scene.forwarder.health(0).record_late_response(scene.now);
  for (const std::string label : {"a", "b"}) {
    scene.advance(1ms);
    ask_fallback(label + ".dropped.example");
    scene.ask(label + ".corp.example", 1);
    const auto first = run_until_sent_to(scene, 0);
    scene.advance(80ms);
    for (const auto& send : scene.sends()) CHECK(send.upstream == 0);
    scene.reply_to(first, reply_of(first.query));
  }

  // If it dies later, its measured response time applies instead of the estimate.
  scene.advance(1ms);
  ask_fallback("dead.example");
  const TimePoint start = scene.now;
  ask_fallback("still-dead.example");
  CHECK(scene.now - start <= 160ms);
}

TEST_CASE("a repeated error of the first upstream does not skip the second") {
  Scene scene{in_order({upstream(1), upstream(2), upstream(3)})};
  scene.ask("www.example", 1, {.id = 7, .udp_size = 0});
  const auto first = scene.only_send();
  const auto copy = run_until_sent_to(scene, 0);
  scene.reply_to(first, reply_of(first.query, rcode::kServFail, 0));
  scene.reply_to(copy, reply_of(copy.query, rcode::kServFail, 0));
  CHECK(scene.only_send().upstream == 1);
}

TEST_CASE("only the first upstream's negative responses are cached") {
  Scene scene{in_order()};
  scene.ask("wiki.corp.example", 1);
  auto send = scene.only_send();
  std::size_t expected = 1;
  SUBCASE("first upstream") {}
  SUBCASE("fallback") {
    scene.reply_to(send, reply_of(send.query, rcode::kRefused, 0));
    send = scene.only_send();
    expected = 0;
  }
  scene.reply_to(send, nxdomain_with_soa(send.query));
  CHECK(scene.only_reply().rcode == rcode::kNxDomain);
  CHECK(scene.forwarder.cache().size() == expected);
}

TEST_CASE("a closed TLS connection is reopened before the next upstream is used") {
  Scene scene{in_order({over_tls(1), over_tls(2)})};
  scene.ask("www.example", 1);
  const Forwarder::ExchangeId exchange = scene.only_send().exchange;
  for (const std::size_t expected : {0U, 1U}) {
    scene.forwarder.on_connection_lost(scene.now, 0, true, {&exchange, 1}, scene.actions);
    CHECK(scene.only_send().upstream == expected);
  }
}

TEST_CASE("a looping upstream is skipped unless it is the only one") {
  Scene scene{in_order()};
  scene.forwarder.health(0).set_looping(true);
  scene.ask("a.example", 1);
  CHECK(scene.only_send().upstream == 1);
  scene.forwarder.health(1).set_looping(true);
  scene.ask("b.example", 1);
  CHECK(scene.only_send().upstream == 0);
}

TEST_CASE("a TLS upstream is suspected after errors for many names, but not for one name") {
  Scene scene{asking({over_tls(1)})};
  for (const bool distinct : {false, true}) {
    for (int i = 0; i < 40; ++i) {
      scene.ask("n" + std::to_string(distinct ? i : 0) + ".example", 1);
      const auto send = scene.only_send();
      scene.reply_to(send, reply_of(send.query, rcode::kRefused, 0));
    }
    CHECK(scene.actions.suspects.size() == (distinct ? 1 : 0));
  }
}

TEST_CASE("a deleted name is not served stale") {
  Scene scene{in_order({upstream(1)})};
  for (const std::uint16_t code : {rcode::kNoError, rcode::kNxDomain, rcode::kRefused}) {
    scene.ask("old.example", 1);
    const auto send = scene.only_send();
    scene.reply_to(send, reply_of(send.query, code, code == rcode::kNoError ? 1 : 0));
    CHECK(scene.only_reply().rcode == code);
    scene.now += 1h;
  }
}

TEST_CASE("a loop probe is recognized only by the process that sent it") {
  const LoopProbe own{1};
  const Bytes message = own.make_query(name("corp.example").wire(), 7, 65'535);
  Query query;
  REQUIRE(parse_query(message, query) == QueryVerdict::ok);
  CHECK(query.wire().ends_with(name("corp.example").wire()));
  CHECK(own.matches(query));
  CHECK_FALSE(LoopProbe{2}.matches(query));
  Bytes response(kMinUdpSize);
  response.resize(LoopProbe::write_response(message, query, response));
  CHECK(answers_question(response, message));
  CHECK(parse_reply(response).has_value());
  CHECK(LoopProbe::has_marker(response));
  CHECK_FALSE(LoopProbe::has_marker(reply_of(message)));
}

TEST_CASE("random upstream behavior gives each client one response, within the send limit") {
  muster::testing::for_each_seed(20, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Rng rng{seed};
    Scene scene{in_order({upstream(1), upstream(2), upstream(3), over_tls(4)})};
    for (int number = 0; number < 100; ++number) {
      const auto udp_size = static_cast<std::uint16_t>(rng.next() % 2 * kDefaultUdpSize);
      const TimePoint start = scene.now;
      scene.ask("n" + std::to_string(number) + ".example", 1, {.id = 7, .udp_size = udp_size});
      std::vector<Forwarder::Send> pending;
      unsigned datagrams = 0;
      while (scene.actions.replies.empty()) {
        for (auto& send : scene.sends()) {
          if (send.transport == Transport::udp) ++datagrams;
          pending.push_back(std::move(send));
        }
        if (pending.empty() || rng.next() % 2 == 0) {
          REQUIRE(scene.forwarder.next_deadline());
          scene.now = *scene.forwarder.next_deadline();
          scene.forwarder.on_time(scene.now, scene.actions);
          continue;
        }
        std::swap(pending[rng.next() % pending.size()], pending.back());
        const Forwarder::Send send = pending.back();
        pending.pop_back();
        const auto code = static_cast<std::uint16_t>(rng.next() % 10);
        if (code <= rcode::kRefused) scene.reply_to(send, reply_of(send.query, code, 0));
        if (code == 6) scene.reply_to(send, reply_of(send.query, 0, 1, true));
        if (code == 7) {
          scene.forwarder.on_error(scene.now, send.exchange, send.upstream, send.transport,
                                   scene.actions);
        }
      }
      REQUIRE(scene.only_reply().edns == (udp_size != 0));
      REQUIRE(datagrams <= Forwarder::kMaxSends);
      REQUIRE(scene.now - start < 5s);
      REQUIRE(scene.forwarder.in_flight() == 0);
      scene.actions = {};
    }
  });
}

TEST_SUITE_END();
