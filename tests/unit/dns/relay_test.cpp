#include <set>
#include <thread>

#include "dns/core/reply.hpp"
#include "scripted_upstream.hpp"
#include "tests/support/netns.hpp"

using namespace muster;
using namespace muster::dns;
using namespace muster::dns::testing;

TEST_SUITE_BEGIN("dns/relay");

namespace {

// `query`, which ends with a bare OPT record, with a client's cookie.
Bytes with_cookie(Bytes query) {
  const Bytes option =
      bytes_of(std::string_view{"\0\x0A\0\x08"
                                "8octets!",
                                12});
  query.back() = std::byte{12};
  query.insert(query.end(), option.begin(), option.end());
  return query;
}

// What COOKIE options of a reply hold, which may have no other options but an extended error.
std::vector<std::string> cookies_of(const Bytes& reply) {
  const auto shape = walk_reply(reply);
  REQUIRE(shape.has_value());
  std::vector<std::string> out;
  if (shape->opt_size == 0) return out;
  ByteReader in{std::span{reply}.subspan(shape->opt_at + kOptSize, shape->opt_size - kOptSize)};
  while (in.remaining() > 0) {
    const std::uint16_t code = in.u16();
    const auto data = in.take(in.u16());
    REQUIRE(in.ok());
    if (code == 10) out.emplace_back(reinterpret_cast<const char*>(data.data()), data.size());
  }
  return out;
}

// The reply to a client that sends a cookie, and takes none without it.
Reply ask_with_cookie(const Endpoint& server, std::string_view owner, QueryOptions options = {},
                      int kind = SOCK_DGRAM) {
  const UniqueFd client = open_client(server, kind);
  const Bytes query = with_cookie(make_query(name(owner), type::kA, options));
  transmit(client, kind == SOCK_DGRAM ? query : framed(query));
  const Bytes message = kind == SOCK_DGRAM ? receive(client) : read_message(client);
  const auto reply = parse_reply(message);
  REQUIRE(reply.has_value());
  const auto cookies = cookies_of(message);
  REQUIRE(cookies.size() == 1);
  CHECK(cookies[0].size() == 24);
  CHECK(cookies[0].starts_with("8octets!"));
  return *reply;
}

using muster::testing::Netns;

}  // namespace

TEST_CASE("logged queries say who asked for what, and who answered") {
  ScriptedUpstream upstream{answers_one};
  ServerOptions options = with_upstreams({upstream.at()});
  std::mutex mutex;
  std::string log;
  options.query_sink = [&](const std::string& line) {
    const std::scoped_lock lock{mutex};
    log += line + '\n';
  };
  RunningServer running{options};
  running.server.apply(complete_delta());
  ask_udp(running.at(), "www.example.com", type::kA);
  options.query_log = 1;
  running.server.reconfigure(options);
  const auto logged = [&](const std::string& line) {
    const std::scoped_lock lock{mutex};
    return log.find(line) != std::string::npos;
  };
  const std::string ours =
      "client=127.0.0.1 transport=udp name=nobody.marathon.mesos. type=A rcode=NXDOMAIN";
  for (int i = 0; i < 1000 && !logged(ours);
       ++i) {  // the worker takes the policy when it gets to it
    ask_udp(running.at(), "nobody.marathon.mesos", type::kA);
  }
  CHECK(logged(ours));
  ask_udp(running.at(), "www.example.com", type::kA);
  ask_udp(running.at(), "www.example.com", type::kA);
  for (const char* const from : {"from=zone", "from=upstream", "from=cache"}) {
    CAPTURE(std::string{from});
    CHECK(logged(from));
  }
}

TEST_CASE("a reload keeps stale entries, unless it changes their upstreams") {
  std::atomic<bool> failing{false};
  const auto script = [&](const Bytes& query, int) {
    return std::vector<Bytes>{reply_of(query, 1, failing ? rcode::kRefused : rcode::kNoError)};
  };
  ScriptedUpstream upstream{script};
  ScriptedUpstream replacement{script};
  ServerOptions options = with_upstreams({upstream.at()});
  RunningServer running{options};
  const auto resolve = [&] { return ask_udp(running.at(), "www.example.com", type::kA).rcode; };
  CHECK(resolve() == rcode::kNoError);
  failing = true;
  running.server.reconfigure(options);
  // The worker reloads asynchronously, and then queries the upstream again.
  CHECK(eventually([&] {
    REQUIRE(resolve() == rcode::kNoError);
    return counter_value(running.server, "muster_dns_cache_stale_total") > 0;
  }));
  options.upstreams = {replacement.at()};
  running.server.reconfigure(options);
  CHECK(eventually([&] { return resolve() == rcode::kRefused; }));
}

TEST_CASE("names of others are forwarded, ours and internal ones never") {
  ScriptedUpstream upstream{answers_one};
  RunningServer running{with_upstreams({upstream.at()})};
  running.server.apply(complete_delta());
  const Reply reply = ask_udp(running.at(), "www.example.com", type::kA, {.id = 4242});
  CHECK(reply.data(1) == Lines{"192.0.2.1"});
  CHECK(upstream.udp_count() == 1);
  for (const char* const internal :
       {"x.mesos", "x.thisdcos.directory", "x.y.thisdcos.global", "localhost", "x.localhost",
        "x.onion", "x.home.arpa", "zk-9.zk", "x.spartan"}) {
    CAPTURE(internal);
    ask_udp(running.at(), internal, type::kA);
  }
  CHECK(upstream.udp_count() == 1);
  CHECK(counter_value(running.server, "muster_dns_queries_total", "forwarded") == 1);
}

TEST_CASE("who sends a cookie has one in every reply, whoever the answer is from") {
  const auto with_opt = [](Bytes reply, const std::string& options) {
    reply[11] = std::byte{1};
    const Bytes opt = bytes_of(std::string{"\0\0\x29\x04\xD0\0\0\0\0\0", 10} +
                               static_cast<char>(options.size()) + options);
    reply.insert(reply.end(), opt.begin(), opt.end());
    return reply;
  };
  SUBCASE("forwarded, from the cache, and by TCP") {
    std::atomic<int> cookies_sent{0};
    ScriptedUpstream upstream{[&](const Bytes& query, int) {
      if (!cookies_of(query).empty()) ++cookies_sent;
      const Bytes bare = reply_of(query, 1);
      const std::byte first = query[kHeaderSize + 1];
      if (first == std::byte{'n'}) return std::vector<Bytes>{bare};
      const std::string cookie{
          "\0\x0A\0\x10"
          "8octets?upstream",
          20};
      return std::vector<Bytes>{with_opt(bare, first == std::byte{'c'} ? cookie : "")};
    }};
    RunningServer running{with_upstreams({upstream.at()})};
    for (const char* const owner : {"no-opt.example", "opt.example", "cookie.example"}) {
      CAPTURE(owner);
      for (const int kind : {SOCK_DGRAM, SOCK_DGRAM, SOCK_STREAM}) {
        CHECK(ask_with_cookie(running.at(), owner, {}, kind).data(1) == Lines{"192.0.2.1"});
      }
    }
    CHECK(cookies_sent == 0);
    CHECK(counter_value(running.server, "muster_dns_cache_hits_total") >= 3);
    // And who sends none gets none, not even an upstream's.
    const UniqueFd client = open_client(running.at(), SOCK_DGRAM);
    transmit(client, make_query(name("cookie.example"), type::kA, {}));
    CHECK(cookies_of(receive(client)).empty());
  }
  SUBCASE("refused") {
    RunningServer running{local_options()};
    CHECK(ask_with_cookie(running.at(), "www.example").rcode == rcode::kRefused);
    CHECK(ask_with_cookie(running.at(), "www.example", {}, SOCK_STREAM).rcode == rcode::kRefused);
  }
  SUBCASE("failed") {
    ScriptedUpstream failing{[](const Bytes& query, int) {
      return std::vector<Bytes>{reply_of(query, 9, rcode::kServFail)};
    }};
    RunningServer running{with_upstreams({failing.at()})};
    CHECK(ask_with_cookie(running.at(), "www.example").rcode == rcode::kServFail);
  }
  SUBCASE("too large for the client") {
    ScriptedUpstream upstream{[&](const Bytes& query, int) {
      Bytes out = reply_of(query, 1);
      const Bytes record{out.end() - 16, out.end()};
      for (int i = 1; i < 60; ++i) out.insert(out.end(), record.begin(), record.end());
      out[7] = std::byte{60};
      return std::vector<Bytes>{with_opt(out, "")};
    }};
    RunningServer running{with_upstreams({upstream.at()})};
    for (int i = 0; i < 2; ++i) {  // first the upstream's, then the cache's
      const Reply reply = ask_with_cookie(running.at(), "www.example", {.udp_size = 600});
      CHECK(reply.truncated());
      CHECK(reply.size <= 600);
      CHECK(reply.data(1).size() > 30);
      CHECK_FALSE(ask_with_cookie(running.at(), "www.example").truncated());
    }
  }
}

TEST_CASE("without upstreams other names are refused, also where some zone has its own") {
  ScriptedUpstream corp{answers_one};
  ServerOptions options = local_options();
  SUBCASE("none at all") {}
  SUBCASE("for one zone") {
    options.zone_upstreams = {{"corp.example", {corp.at()}}};
  }
  RunningServer running{options};
  const Reply reply = ask_udp(running.at(), "www.example.com", type::kA);
  CHECK(reply.rcode == rcode::kRefused);
  CHECK((reply.flags & flag::kRecursionAvailable) == 0);
  if (options.zone_upstreams.empty()) return;
  CHECK(ask_udp(running.at(), "www.corp.example", type::kA).rcode == rcode::kNoError);
}

TEST_CASE("an upstream that does not answer is named while others answer in its place") {
  ScriptedUpstream good{answers_one};
  ScriptedUpstream other{says_nothing};
  Endpoint dead = other.at();
  std::string expected = "timed out";
  SUBCASE("it is silent") {}
  SUBCASE("nobody listens there") {
    ScriptedUpstream gone{says_nothing};
    dead = gone.at();
    expected = "refused";
  }
  RunningServer running{with_upstreams({dead, good.at()})};
  const auto trouble = [&] {
    running.control.restart();
    running.control.poll();
    return running.server.status().last_error;
  };
  CHECK(ask_udp(running.at(), "www.example.com", type::kA).rcode == rcode::kNoError);
  const TimePoint end = Clock::now() + std::chrono::seconds{30};
  while (trouble().empty() && Clock::now() < end) std::this_thread::sleep_for(Duration{10});
  CHECK(trouble().find("upstream " + to_string(dead) + ": ") != std::string::npos);
  CHECK(trouble().find(expected) != std::string::npos);
  CHECK(trouble().find(to_string(good.at())) == std::string::npos);
}

TEST_CASE("what nobody answers counts alike, be all silent or refuse the connection") {
  Endpoint dead{ip("127.0.0.1"), port(1)};
  {
    ScriptedUpstream gone{says_nothing};
    dead = gone.at();
  }
  RunningServer running{with_upstreams({dead})};
  for (const char* const owner : {"a.example", "b.example", "c.example"}) {
    CHECK(ask_udp(running.at(), owner, type::kA).rcode == rcode::kServFail);
  }
  CHECK(counter_value(running.server, "muster_dns_forward_timeouts_total") == 3);
  CHECK(counter_value(running.server, "muster_dns_forward_questions_total") == 3);
}

TEST_CASE("a name server at a link-local address is asked, as routers announce them") {
  MUSTER_NEEDS_NETNS();
  const Netns here;
  const Netns there;
  muster::testing::connect({here, "eth0", "10.9.0.2/24"}, {there, "eth0", "10.9.0.1/24"});
  for (const auto& [netns, address] : {std::pair{&here, "fe80::2"}, std::pair{&there, "fe80::1"}}) {
    netns->shell("ip -6 addr flush dev eth0");
    netns->shell("ip addr add " + std::string{address} + "/64 dev eth0 nodad");
  }
  const auto router = there.run([] {
    return std::make_unique<ScriptedUpstream>(
        truncates, [](const Bytes& query, int) { return std::vector<Bytes>{reply_of(query, 2)}; },
        "::");
  });
  here.run([&] {
    const std::string port = std::to_string(router->at().port.number());
    RunningServer running{with_upstreams({*Upstream::parse("[fe80::1%eth0]:" + port)})};
    CHECK(ask_udp(running.at(), "www.example.com", type::kA).data(1) == Lines{"192.0.2.2"});
  });
}

TEST_CASE("forged replies before the right one are ignored and counted") {
  ScriptedUpstream upstream{[](const Bytes& query, int) {
    Bytes wrong_id = reply_of(query, 66);
    wrong_id[0] ^= std::byte{0x55};
    Bytes wrong_question = reply_of(query, 67);
    wrong_question[kHeaderSize + 1] = std::byte{'x'};
    Bytes a_query = reply_of(query, 68);
    a_query[2] &= std::byte{0x7F};
    return std::vector<Bytes>{wrong_id, wrong_question, a_query, bytes_of("junk"),
                              reply_of(query, 1)};
  }};
  RunningServer running{with_upstreams({upstream.at()})};
  CHECK(ask_udp(running.at(), "www.example.com", type::kA).data(1) == Lines{"192.0.2.1"});
  CHECK(counter_value(running.server, "muster_dns_forward_mismatched_total") == 2);
}

TEST_CASE("a reply from another address does not arrive") {
  // It knows id, port and question, as nobody outside can, and still comes from elsewhere.
  auto bound = bind_listeners(ip("127.0.0.1"), std::nullopt, 1);
  REQUIRE(bound.has_value());
  const ListenSockets& silent = bound->front();
  RunningServer running{with_upstreams({silent.endpoint})};
  const UniqueFd client = open_client(running.at(), SOCK_DGRAM);
  transmit(client, make_query(name("www.example.com"), type::kA, {.id = 3}));
  pollfd ready{silent.udp.get(), POLLIN, 0};
  REQUIRE(poll(&ready, 1, 10'000) == 1);
  Bytes query(4096);
  sockaddr_in from{};
  socklen_t size = sizeof from;
  auto* const address = reinterpret_cast<sockaddr*>(&from);
  const ssize_t got = recvfrom(silent.udp.get(), query.data(), query.size(), 0, address, &size);
  REQUIRE(got > 0);
  query.resize(static_cast<std::size_t>(got));
  const UniqueFd spoofer{socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0)};
  const Bytes forged = reply_of(query, 66);
  sendto(spoofer.get(), forged.data(), forged.size(), 0, address, size);
  const Bytes right = reply_of(query, 1);
  sendto(silent.udp.get(), right.data(), right.size(), 0, address, size);
  const auto reply = parse_reply(receive(client));
  REQUIRE(reply.has_value());
  CHECK(reply->data(1) == Lines{"192.0.2.1"});
}

TEST_CASE("a lost packet, a slow, a dead and a failing upstream cost no client its answer") {
  ScriptedUpstream good{answers_one};
  SUBCASE("the first packet is lost") {
    ScriptedUpstream lossy{[](const Bytes& query, int count) {
      return count == 1 ? std::vector<Bytes>{} : std::vector<Bytes>{reply_of(query, 1)};
    }};
    RunningServer running{with_upstreams({lossy.at()})};
    CHECK(ask_udp(running.at(), "www.example.com", type::kA).data(1) == Lines{"192.0.2.1"});
  }
  SUBCASE("it never answers") {
    ScriptedUpstream silent{says_nothing};
    RunningServer running{with_upstreams({silent.at(), good.at()})};
    CHECK(ask_udp(running.at(), "www.example.com", type::kA).data(1) == Lines{"192.0.2.1"});
    CHECK(counter_value(running.server, "muster_dns_forward_hedged_total") >= 1);
  }
  SUBCASE("nobody is there") {
    Endpoint dead = good.at();
    {
      ScriptedUpstream gone{says_nothing};
      dead = gone.at();
    }
    RunningServer running{with_upstreams({dead, good.at()})};
    CHECK(ask_udp(running.at(), "www.example.com", type::kA).data(1) == Lines{"192.0.2.1"});
  }
  SUBCASE("it says SERVFAIL") {
    ScriptedUpstream failing{[](const Bytes& query, int) {
      return std::vector<Bytes>{reply_of(query, 9, rcode::kServFail)};
    }};
    RunningServer running{with_upstreams({failing.at(), good.at()})};
    const Reply reply = ask_udp(running.at(), "www.example.com", type::kA);
    CHECK(reply.rcode == rcode::kNoError);
    CHECK(reply.data(1) == Lines{"192.0.2.1"});
  }
}

TEST_CASE("a query that no upstream responds to gets SERVFAIL with an extended error") {
  ScriptedUpstream silent{says_nothing};
  RunningServer running{with_upstreams({silent.at()})};
  const Reply reply = ask_udp(running.at(), "www.example.com", type::kA);
  CHECK(reply.rcode == rcode::kServFail);
  CHECK(reply.extended_error == ede::kNoReachableAuthority);
}

TEST_CASE("nobody answers: SERVFAIL in less than three seconds") {
  ScriptedUpstream silent{says_nothing};
  RunningServer running{with_upstreams({silent.at()})};
  const TimePoint start = Clock::now();
  const Reply reply = ask_udp(running.at(), "www.example.com", type::kA);
  CHECK(reply.rcode == rcode::kServFail);
  CHECK(Clock::now() - start < std::chrono::seconds{3});
}

TEST_CASE("queries leave from many ports under many ids, through more sockets than one") {
  ScriptedUpstream upstream{answers_one};
  RunningServer running{with_upstreams({upstream.at()})};
  constexpr int kQueries = 600;
  for (int i = 0; i < kQueries; ++i) {
    REQUIRE(ask_udp(running.at(), "n" + std::to_string(i) + ".example.com", type::kA).rcode ==
            rcode::kNoError);
  }
  CHECK(upstream.ports().size() >= 8);
  CHECK(upstream.ids().size() > kQueries * 9 / 10);
}

TEST_CASE("names are forwarded on when the machine loses the address that it asked from") {
  MUSTER_NEEDS_NETNS();
  const Netns here;
  const Netns there;
  muster::testing::connect({here, "eth0", "10.9.0.2/24 10.9.0.3/24"},
                           {there, "eth0", "10.9.0.1/24"});
  here.shell("sysctl -qw net.ipv4.conf.all.promote_secondaries=1");  // the second one stays
  const auto upstream = there.run([] {
    return std::make_unique<ScriptedUpstream>(answers_one, ScriptedUpstream::Script{}, "10.9.0.1");
  });
  here.run([&] {
    RunningServer running{with_upstreams({upstream->at()})};
    const auto ask_some = [&](const std::string& label) {
      for (int i = 0; i < 20; ++i) {
        const std::string owner = label + std::to_string(i) + ".example.com";
        CHECK(ask_udp(running.at(), owner, type::kA).rcode == rcode::kNoError);
      }
    };
    ask_some("before");
    here.shell("ip addr del 10.9.0.2/24 dev eth0");
    ask_some("after");
  });
}

TEST_CASE("we are not our own upstream") {
  ServerOptions options = local_options();
  // The port is not known before: bind one, free it, and take it.
  Endpoint at{ip("127.0.0.1"), port(1)};
  {
    RunningServer probe{local_options()};
    at = probe.at();
  }
  options.any_port = false;
  options.listen = {at};
  options.upstreams = {at};
  RunningServer running{options};
  CHECK(ask_udp(running.at(), "www.example.com", type::kA).rcode == rcode::kRefused);
}

TEST_CASE("two servers that forward to each other end the loop by themselves") {
  Endpoint first{ip("127.0.0.1"), port(1)};
  {
    RunningServer probe{local_options()};
    first = probe.at();
  }
  RunningServer second{with_upstreams({first})};
  ServerOptions options = with_upstreams({second.at()});
  options.any_port = false;
  options.listen = {first};
  RunningServer running{options};
  CHECK(ask_udp(running.at(), "www.example.com", type::kA).rcode == rcode::kServFail);
  CHECK(counter_value(running.server, "muster_dns_forward_sent_total") < 20);
}

TEST_CASE("a server stops while forwarded queries are under way") {
  ScriptedUpstream silent{says_nothing};
  RunningServer running{with_upstreams({silent.at()})};
  const UniqueFd udp = open_client(running.at(), SOCK_DGRAM);
  const UniqueFd tcp = open_client(running.at(), SOCK_STREAM);
  transmit(udp, make_query(name("a.example.com"), type::kA, {.id = 1}));
  transmit(tcp, framed(make_query(name("b.example.com"), type::kA, {.id = 2})));
  REQUIRE(eventually([&] { return silent.udp_count() >= 2; }));
  running.server.stop();
}

TEST_SUITE_END();
