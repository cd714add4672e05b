// The TCP retry after a truncated response, with equivalent upstreams.

#include <set>

#include "base/rng.hpp"
#include "dns/core/upstream_query.hpp"
#include "response_builder.hpp"
#include "tests/support/seeds.hpp"

using namespace muster;
using namespace muster::dns;
using namespace muster::dns::testing;
using namespace std::chrono_literals;

TEST_SUITE_BEGIN("dns/forwarder");

namespace {

constexpr int kAllAddresses = 100;

/// How an upstream responds for a name with kAllAddresses addresses.
struct LargeNameServer {
  enum class Tcp : std::uint8_t { works, rejects, fails, truncates, drops };

  Tcp tcp = Tcp::rejects;
  int udp_addresses = 0;  // in its truncated response
  bool truncates_udp = true;
  std::uint16_t udp_code = rcode::kNoError;
};
using Tcp = LargeNameServer::Tcp;

void respond(Scene& scene, const Forwarder::Send& send, const LargeNameServer& server) {
  const bool is_udp = send.transport == Transport::udp;
  CHECK((send.transport == Transport::tls) == scene.forwarder.upstreams()[send.upstream].tls);
  if (is_udp && server.truncates_udp) {
    scene.reply_to(send, reply_of(send.query, server.udp_code, server.udp_addresses, true));
  } else if (send.transport != Transport::tcp || server.tcp == Tcp::works) {
    scene.reply_to(send, reply_of(send.query, 0, kAllAddresses));
  } else if (server.tcp == Tcp::fails) {
    scene.reply_to(send, reply_of(send.query, rcode::kServFail, 0));
  } else if (server.tcp == Tcp::truncates) {
    scene.reply_to(send, reply_of(send.query, 0, 0, true));
  } else if (server.tcp == Tcp::rejects) {
    scene.forwarder.on_error(scene.now, send.exchange, send.upstream, send.transport,
                             scene.actions);
  }
}

/// Resolves the name for a TCP client. `servers` are in the order of Forwarder::upstreams().
Reply resolve_large_name(Scene& scene, const std::vector<LargeNameServer>& servers,
                         QueryOptions options = {.id = 7}) {
  scene.ask("large.example", 1, options, Transport::tcp);
  std::set<std::size_t> connected;
  while (scene.forwarder.in_flight() > 0) {
    if (scene.actions.sends.empty()) {
      scene.now = scene.forwarder.next_deadline().value();
      scene.forwarder.on_time(scene.now, scene.actions);
    }
    for (const Forwarder::Send& send : scene.sends()) {
      if (send.transport == Transport::tcp) REQUIRE(connected.insert(send.upstream).second);
      respond(scene, send, servers.at(send.upstream));
    }
  }
  return scene.only_reply();
}

}  // namespace

TEST_CASE("after a failed TCP retry, another upstream provides the addresses") {
  ForwarderOptions options = two_upstreams();
  std::vector<LargeNameServer> servers{{}, {.tcp = Tcp::works}};
  SUBCASE("the connection is rejected") {}
  SUBCASE("the response is an error") {
    servers[0].tcp = Tcp::fails;
  }
  SUBCASE("the response is truncated again") {
    servers[0].tcp = Tcp::truncates;
  }
  SUBCASE("the truncated response has some addresses") {
    servers[0].udp_addresses = 3;
  }
  SUBCASE("both upstreams have sent a truncated response") {
    options.parallel = 2;
  }
  SUBCASE("the first upstream is listed twice") {
    options.upstreams = {upstream(1), upstream(1), upstream(2)};
  }
  SUBCASE("the other upstream uses TLS") {
    options.upstreams = {upstream(1), over_tls(2)};
  }
  SUBCASE("the other upstream has no TCP either, but does not truncate") {
    servers[1] = {.truncates_udp = false};
  }
  for (const std::uint16_t udp_size : {std::uint16_t{1232}, std::uint16_t{0}}) {
    CAPTURE(udp_size);
    Scene scene{options};
    const TimePoint start = scene.now;
    const Reply response = resolve_large_name(scene, servers, {.id = 7, .udp_size = udp_size});
    CHECK(response.records.size() == kAllAddresses);
    CHECK(scene.now - start <= (udp_size == 0 ? 200ms : 0ms));  // the wait for the copy with OPT
  }
}

TEST_CASE("if TCP fails everywhere, an empty truncated response counts as a failure") {
  for (const bool ordered : {false, true}) {
    for (const Tcp tcp : {Tcp::rejects, Tcp::drops}) {
      CAPTURE(ordered);
      CAPTURE(static_cast<int>(tcp));
      ForwarderOptions options = with_cache();
      options.ordered_upstreams = ordered;
      Scene scene{options};
      const std::vector<LargeNameServer> failing(2, {.tcp = tcp});
      CHECK(resolve_large_name(scene, failing).rcode == rcode::kServFail);
      scene.now += 1min;
      resolve_large_name(scene, {{.tcp = Tcp::works}, {.tcp = Tcp::works}});
      scene.now += 1h;
      CHECK(resolve_large_name(scene, failing).records.size() == kAllAddresses);
      CHECK(scene.forwarder.stats().cache_stale == 1);
    }
  }
}

TEST_CASE("if TCP fails everywhere, a truncated response with addresses or NXDOMAIN is relayed") {
  for (const bool ordered : {false, true}) {
    CAPTURE(ordered);
    ForwarderOptions options = two_upstreams();
    options.ordered_upstreams = ordered;
    for (const std::size_t partial : {0U, 1U}) {
      CAPTURE(partial);
      Scene scene{options};
      std::vector<LargeNameServer> servers(2);
      servers[partial].udp_addresses = 3;
      const Reply response = resolve_large_name(scene, servers);
      CHECK(response.truncated());
      CHECK(response.records.size() == 3);
    }
    Scene scene{options};
    const std::vector<LargeNameServer> servers(2, {.udp_code = rcode::kNxDomain});
    CHECK(resolve_large_name(scene, servers).rcode == rcode::kNxDomain);
  }
}

TEST_CASE("a truncated response with addresses does not wait for an upstream that is down") {
  Scene scene;
  const TimePoint start = scene.now;
  for (int i = 0; i < 2; ++i) scene.forwarder.health(1).record_failure(scene.now);
  CHECK(resolve_large_name(scene, {{.udp_addresses = 3}, {.tcp = Tcp::drops}}).records.size() == 3);
  CHECK(scene.now == start);
}

TEST_CASE("the TCP query to another upstream omits OPT if that upstream rejects it") {
  Scene scene;
  scene.forwarder.health(1).record_edns_failure(scene.now, true);
  scene.ask("large.example", 1);
  respond(scene, scene.only_send(), {});
  respond(scene, scene.only_send(), {});
  const Forwarder::Send send = scene.only_send();
  CHECK(send.transport == Transport::tcp);
  CHECK_FALSE(has_opt(send.query));
}

TEST_CASE("no combination of truncating upstreams makes a name appear to have no address") {
  muster::testing::for_each_seed(100, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Rng rng{seed};
    ForwarderOptions options = asking({});
    options.parallel = rng.chance(30) ? 2 : 1;
    std::vector<LargeNameServer> servers(1 + rng.below(8));
    for (LargeNameServer& server : servers) {
      const int number = static_cast<int>(options.upstreams.size()) + 1;
      options.upstreams.push_back(rng.chance(15) ? over_tls(number) : Upstream{upstream(number)});
      server = {.tcp = static_cast<Tcp>(rng.below(5)), .udp_addresses = rng.chance(20) ? 3 : 0};
    }
    Scene scene{options};
    const std::uint16_t udp_size = rng.chance(50) ? 1232 : 0;
    const Reply response = resolve_large_name(scene, servers, {.id = 7, .udp_size = udp_size});
    CHECK(response.rcode == (response.records.empty() ? rcode::kServFail : rcode::kNoError));
  });
}

TEST_SUITE_END();
