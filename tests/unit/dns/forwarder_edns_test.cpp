// Upstreams without EDNS support (RFC 6891 §7), directly or further upstream.

#include "dns/core/upstream_query.hpp"
#include "forwarder_scene.hpp"

using namespace muster;
using namespace muster::dns;
using namespace muster::dns::testing;
using namespace std::chrono_literals;

TEST_SUITE_BEGIN("dns/forwarder");

namespace {

constexpr std::uint16_t kSilent = 0xFFFF;

/// A server that answers queries without OPT, and returns `opt_rcode` for queries with OPT.
struct LegacyServer {
  std::uint16_t opt_rcode;
  bool echoes_opt = false;  // echoes OPT in its error reply
  bool header_only = false;
};

std::optional<Bytes> legacy_reply(const LegacyServer& server, const Bytes& query) {
  if (!has_opt(query)) return reply_of(query);
  if (server.opt_rcode == kSilent) return std::nullopt;
  if (server.header_only) return bare(query, server.opt_rcode);
  Bytes out = reply_of(query, server.opt_rcode, 0);
  if (server.echoes_opt) return out;
  out.resize(skip_name(query, kHeaderSize) + 4);
  out[11] = std::byte{0};
  return out;
}

struct Outcome {
  Reply reply;
  Duration elapsed;
  std::size_t sent_with_opt = 0;
};

/// Runs one query against `servers`, indexed by upstream, each with an RTT of 1 ms.
Outcome query_legacy(Scene& scene, const std::vector<LegacyServer>& servers, std::string_view owner,
                     QueryOptions options = {.id = 7}) {
  const TimePoint start = scene.now;
  Outcome out{};
  scene.ask(owner, 1, options);
  while (scene.actions.replies.empty()) {
    const auto sends = scene.sends();
    scene.now += 1ms;
    for (const auto& send : sends) {
      if (has_opt(send.query)) ++out.sent_with_opt;
      const auto reply = legacy_reply(servers.at(send.upstream), send.query);
      if (reply) scene.reply_to(send, *reply);
    }
    if (!scene.actions.sends.empty() || !scene.actions.replies.empty()) continue;
    REQUIRE(scene.forwarder.next_deadline());
    scene.now = std::max(scene.now, *scene.forwarder.next_deadline());
    scene.forwarder.on_time(scene.now, scene.actions);
  }
  out.elapsed = std::chrono::duration_cast<Duration>(scene.now - start);
  out.reply = scene.only_reply();
  scene.sends();
  return out;
}

}  // namespace

TEST_CASE("an upstream without EDNS is retried without OPT, and the client gets its answer") {
  struct Row {
    std::string what;
    LegacyServer server;
    Duration time_limit;
  };
  const Row rows[] = {
      {"FORMERR", {rcode::kFormErr}, 2ms},
      {"FORMERR, with the OPT record that it was sent", {rcode::kFormErr, true}, 2ms},
      {"FORMERR, without the question", {rcode::kFormErr, false, true}, 2ms},
      {"NOTIMP", {rcode::kNotImp}, 2ms},
      {"SERVFAIL", {rcode::kServFail}, 2ms},
      {"SERVFAIL, with the OPT record that it was sent", {rcode::kServFail, true}, 2ms},
      {"silence", {kSilent}, 100ms},
  };
  for (const Row& row : rows) {
    CAPTURE(row.what);
    Scene scene{asking({upstream(1)})};
    const Outcome first = query_legacy(scene, {row.server}, "www.example.com");
    CHECK(first.reply.rcode == rcode::kNoError);
    CHECK(first.reply.data(1) == std::vector<std::string>{"192.0.2.0"});
    CHECK(first.reply.edns);  // muster still uses EDNS with the client
    CHECK(first.elapsed <= row.time_limit);
    // The next query takes only one round trip.
    const Outcome next = query_legacy(scene, {row.server}, "next.example.com");
    CHECK(next.reply.rcode == rcode::kNoError);
    CHECK(next.elapsed <= 2ms);
    CHECK(scene.forwarder.in_flight() == 0);
  }
}

TEST_CASE("missing EDNS support is remembered for some minutes, and then probed again") {
  Scene scene{asking({upstream(1)})};
  const std::vector<LegacyServer> old{{rcode::kFormErr}};
  CHECK(query_legacy(scene, old, "a.example").sent_with_opt == 1);
  CHECK(query_legacy(scene, old, "b.example").sent_with_opt == 0);
  scene.now += UpstreamHealth::kKeepEdns;
  CHECK(query_legacy(scene, old, "c.example").sent_with_opt == 1);
}

TEST_CASE("FORMERR, NOTIMP and NOTAUTH cause a retry at another upstream") {
  for (const std::uint16_t code : {rcode::kFormErr, rcode::kNotImp, rcode::kNotAuth}) {
    for (const std::uint16_t size : {std::uint16_t{0}, std::uint16_t{1232}}) {
      CAPTURE(code);
      CAPTURE(size);
      Scene scene;
      scene.ask("www.example.com", 1, {.id = 7, .udp_size = size});
      auto send = scene.only_send();
      const std::size_t first = send.upstream;
      while (send.upstream == first) {
        scene.reply_to(send, reply_of(send.query, code, 0));
        CHECK(scene.replies().empty());
        send = scene.only_send();
      }
      scene.reply_to(send, reply_of(send.query));
      CHECK(scene.only_reply().rcode == rcode::kNoError);
    }
  }
}

TEST_CASE("a refusal after the retry without OPT reaches the client once") {
  Scene scene{asking({upstream(1)})};
  scene.ask("www.example.com", 1);
  auto send = scene.only_send();
  scene.reply_to(send, reply_of(send.query, rcode::kFormErr, 0));
  send = scene.only_send();
  CHECK_FALSE(has_opt(send.query));
  scene.reply_to(send, reply_of(send.query, rcode::kRefused, 0));
  CHECK(scene.sends().empty());
  CHECK(scene.only_reply().rcode == rcode::kRefused);
}

TEST_CASE("a DNSSEC query keeps its OPT record when the name is slow") {
  Scene scene{asking({upstream(1)})};
  const QueryOptions secure{.id = 7, .dnssec_ok = true};
  scene.ask("slow.example.com", 1, secure);
  while (const auto deadline = scene.forwarder.next_deadline()) {
    for (const auto& send : scene.sends()) CHECK(has_opt(send.query));
    scene.now = *deadline;
    scene.forwarder.on_time(scene.now, scene.actions);
  }
  CHECK(scene.only_reply().rcode == rcode::kServFail);
  // If the server rejects EDNS, an answer without DNSSEC is the only option.
  const std::vector<LegacyServer> old{{rcode::kNotImp}};
  CHECK(query_legacy(scene, old, "www.example.com", secure).reply.rcode == rcode::kNoError);
}

TEST_CASE("a slow name does not disable EDNS for an upstream that supports it") {
  Scene scene{asking({upstream(1)})};
  for (int i = 0; i < 4; ++i) {
    scene.ask("slow" + std::to_string(i) + ".example.com", 1);
    const auto first = scene.only_send();
    CHECK(has_opt(first.query));
    scene.now = *scene.forwarder.next_deadline();
    scene.forwarder.on_time(scene.now, scene.actions);
    const auto copies = scene.sends();
    // The last copy is answered first.
    scene.reply_to(copies.back(), reply_of(copies.back().query));
    CHECK(scene.only_reply().rcode == rcode::kNoError);
    scene.ask("fast" + std::to_string(i) + ".example.com", 1);
    const auto again = scene.sends().front();
    CHECK(has_opt(again.query));
    scene.reply_to(again, reply_of(again.query));
    CHECK(scene.only_reply().rcode == rcode::kNoError);
  }
}

TEST_CASE("over TLS, the retry without OPT is sent only after the failure") {
  Scene scene{asking({over_tls(1)})};
  for (int i = 0; i < 2; ++i) {
    scene.ask("n" + std::to_string(i) + ".example.com", 1);
    auto send = scene.only_send();
    scene.reply_to(send, legacy_reply({rcode::kServFail}, send.query).value());
    send = scene.only_send();
    CHECK(send.transport == Transport::tls);
    CHECK_FALSE(has_opt(send.query));
    scene.reply_to(send, reply_of(send.query));
    CHECK(scene.only_reply().rcode == rcode::kNoError);
  }
}

TEST_CASE("a reply that is truncated without EDNS is fetched over TCP, also without OPT") {
  Scene scene{asking({upstream(1)})};
  scene.ask("big.example.com", 1);
  auto send = scene.only_send();
  scene.reply_to(send, reply_of(send.query, rcode::kFormErr, 0));
  send = scene.only_send();
  scene.reply_to(send, reply_of(send.query, 0, 3, true));
  send = scene.only_send();
  CHECK(send.transport == Transport::tcp);
  CHECK_FALSE(has_opt(send.query));
  scene.reply_to(send, reply_of(send.query, 0, 40));
  CHECK(scene.only_reply().data(1).size() == 40);
}

TEST_SUITE_END();
