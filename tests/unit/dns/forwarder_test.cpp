// What a client gets of its question, and what is not believed.

#include "dns/core/resolv_conf.hpp"
#include "forwarder_scene.hpp"

using namespace muster;
using namespace muster::dns;
using namespace muster::dns::testing;
using namespace std::chrono_literals;

TEST_SUITE_BEGIN("dns/forwarder");

TEST_CASE("resolv.conf gives the servers it names, and never ourselves") {
  const std::vector<Endpoint> own{{ip("198.51.100.1"), port(53)}};
  CHECK(parse_resolv_conf("", own).empty());
  CHECK(parse_resolv_conf("nameserver", own).empty());
  CHECK(parse_resolv_conf("nameserver 1.2.3.\nnameserver 10.0.0.1%eth0\n", own).empty());
  CHECK(parse_resolv_conf("nameserver tls://9.9.9.9\nnameserver 9.9.9.9:54\n", own).empty());
  CHECK(parse_resolv_conf("nameserver fe80::1%eth0\nnameserver fe80::1%3\n", own) ==
        std::vector{*Upstream::parse("fe80::1%eth0"), *Upstream::parse("fe80::1%3")});
  CHECK(parse_resolv_conf("# nameserver 9.9.9.9\nnameservers 9.9.9.9\nsearch x\n"
                          "nameserver\t192.0.2.1\r\n nameserver 198.51.100.1\n"
                          "nameserver 192.0.2.1\nnameserver 2001:db8::1",
                          own) ==
        std::vector<Upstream>{upstream(1), Endpoint{ip("2001:db8::1"), port(53)}});
}

TEST_CASE("a reply goes to its client, with the client's id and spelling") {
  Scene scene;
  Bytes message = make_query(name("www.example.com"), type::kA, {.id = 0x1234});
  message[kHeaderSize + 1] = std::byte{'W'};
  Query query;
  REQUIRE(parse_query(message, query) == QueryVerdict::ok);
  scene.forwarder.ask(scene.now, message, query, Transport::udp, 42, scene.actions);
  const auto send = scene.only_send();
  CHECK(send.upstream == 0);
  CHECK(scene.reply_to(send, reply_of(send.query)));
  REQUIRE(scene.actions.replies.size() == 1);
  CHECK(scene.actions.replies[0].client == 42);
  CHECK(scene.actions.done == std::vector<Forwarder::ExchangeId>{send.exchange});
  const Reply reply = scene.only_reply();
  CHECK(reply.id == 0x1234);
  CHECK(reply.question[1] == 'W');
  CHECK(reply.data(1) == std::vector<std::string>{"192.0.2.0"});
  CHECK(scene.forwarder.in_flight() == 0);
  CHECK_FALSE(scene.forwarder.next_deadline().has_value());
  // Upstreams are asked in lower case: some repeat the question so, and that is no forgery.
  CHECK(std::to_integer<char>(send.query[kHeaderSize + 1]) == 'w');
}

TEST_CASE("the client's EDNS options stay with us") {
  Scene scene;
  Bytes message = make_query(name("www.example.com"), type::kA, {.id = 1, .udp_size = 4096});
  // A cookie of eight octets in the OPT record.
  message[message.size() - 1] = std::byte{12};
  const Bytes cookie = bytes_of(std::string{"\0\x0A\0\x8secretxx", 12});
  message.insert(message.end(), cookie.begin(), cookie.end());
  Query query;
  REQUIRE(parse_query(message, query) == QueryVerdict::ok);
  scene.forwarder.ask(scene.now, message, query, Transport::udp, 1, scene.actions);
  const auto send = scene.only_send();
  const std::string sent{reinterpret_cast<const char*>(send.query.data()), send.query.size()};
  CHECK(sent.find("secret") == std::string::npos);
  const auto shape = walk_reply(send.query);
  REQUIRE(shape.has_value());
  CHECK(shape->opt_size == kOptSize);
}

TEST_CASE("what is not the reply is not believed, and the right one still is") {
  struct Row {
    std::string what;
    void (*spoil)(Bytes&);
  };
  const Row rows[] = {
      {"nothing", [](Bytes& reply) { reply.clear(); }},
      {"half a header", [](Bytes& reply) { reply.resize(6); }},
      {"only a header", [](Bytes& reply) { reply.resize(kHeaderSize); }},
      {"another id", [](Bytes& reply) { reply[1] ^= std::byte{1}; }},
      {"a query", [](Bytes& reply) { reply[2] &= std::byte{0x7F}; }},
      {"another opcode", [](Bytes& reply) { reply[2] |= std::byte{0x10}; }},
      {"another name", [](Bytes& reply) { reply[kHeaderSize + 1] = std::byte{'x'}; }},
      {"another spelling", [](Bytes& reply) { reply[kHeaderSize + 1] = std::byte{'W'}; }},
      {"another type", [](Bytes& reply) { reply[kHeaderSize + 18] = std::byte{28}; }},
      {"two questions", [](Bytes& reply) { reply[5] = std::byte{2}; }},
      {"a record cut short", [](Bytes& reply) { reply.resize(reply.size() - kOptSize - 2); }},
      {"more records than there are", [](Bytes& reply) { reply[6] = std::byte{200}; }},
  };
  for (const Row& row : rows) {
    CAPTURE(row.what);
    Scene scene;
    scene.ask("www.example.com", 1);
    const auto send = scene.only_send();
    Bytes forged = reply_of(send.query);
    row.spoil(forged);
    CHECK_FALSE(scene.reply_to(send, forged));
    CHECK(scene.replies().empty());
    CHECK(scene.forwarder.stats().mismatched == 1);
    CHECK(scene.reply_to(send, reply_of(send.query)));
    CHECK(scene.replies().size() == 1);
  }
}

TEST_CASE("equal questions are asked once and answered each") {
  Scene scene;
  scene.ask("www.example.com", 1, {.id = 1});
  scene.ask("WWW.example.COM", 2, {.id = 2});
  scene.ask("www.example.com", 3, {.id = 3}, Transport::tcp);
  const auto send = scene.only_send();
  scene.ask("www.example.com", 4, {.id = 4, .dnssec_ok = true});  // another question
  scene.ask("www.example.com", 5, {.id = 5, .udp_size = 0});      // and another
  CHECK(scene.sends().size() == 2);
  scene.reply_to(send, reply_of(send.query));
  auto replies = scene.replies();
  REQUIRE(replies.size() == 3);
  for (const auto& deliver : replies) {
    CHECK(parse_reply(deliver.reply)->id == deliver.client);
  }
  CHECK(scene.forwarder.in_flight() == 2);
}

TEST_CASE("a truncated reply is asked again over TCP") {
  Scene scene;
  scene.ask("big.example", 1);
  scene.ask("big.example", 2, {.id = 8}, Transport::tcp);
  const auto udp = scene.only_send();
  scene.reply_to(udp, reply_of(udp.query, 0, 3, true));
  const auto tcp = scene.only_send();
  CHECK(tcp.transport == Transport::tcp);
  CHECK(tcp.upstream == udp.upstream);
  SUBCASE("TCP brings what UDP cannot carry: the TCP client has all, the other what fits") {
    scene.reply_to(tcp, reply_of(tcp.query, 0, 200));
    const auto replies = scene.replies();
    REQUIRE(replies.size() == 2);
    const auto small = parse_reply(replies[0].reply);
    const auto large = parse_reply(replies[1].reply);
    REQUIRE(small.has_value());
    REQUIRE(large.has_value());
    CHECK(small->truncated());
    CHECK(small->data(1).size() == 74);
    CHECK_FALSE(large->truncated());
    CHECK(large->data(1).size() == 200);
  }
  SUBCASE("TCP brings what fits") {
    scene.reply_to(tcp, reply_of(tcp.query, 0, 40));
    for (const auto& deliver : scene.replies()) {
      CHECK_FALSE(parse_reply(deliver.reply)->truncated());
    }
  }
  SUBCASE("TCP fails: the truncated reply is better than none") {
    scene.forwarder.on_error(scene.now, tcp.exchange, tcp.upstream, Transport::tcp, scene.actions);
    const std::size_t other = scene.only_send().upstream;
    scene.forwarder.on_error(scene.now, tcp.exchange, other, Transport::tcp, scene.actions);
    const auto replies = scene.replies();
    CHECK(replies.size() == 2);
    for (const auto& deliver : replies) CHECK(parse_reply(deliver.reply)->data(1).size() == 3);
  }
  SUBCASE("TCP brings a failure: the same, and at once") {
    scene.reply_to(tcp, reply_of(tcp.query, rcode::kServFail, 0));
    scene.reply_to(scene.only_send(), reply_of(tcp.query, rcode::kServFail, 0));
    const auto replies = scene.replies();
    CHECK(replies.size() == 2);
    for (const auto& deliver : replies) CHECK(parse_reply(deliver.reply)->data(1).size() == 3);
  }
  SUBCASE("TCP takes too long") {
    scene.advance(3s);
    CHECK(scene.replies().size() == 2);
    CHECK(scene.forwarder.in_flight() == 0);
  }
}

TEST_CASE("a reply too large for the client is cut, with TC and OPT") {
  Scene scene;
  scene.ask("big.example", 1, {.id = 7, .udp_size = 512});
  const auto send = scene.only_send();
  scene.reply_to(send, reply_of(send.query, 0, 60));
  const Reply reply = scene.only_reply();
  CHECK(reply.truncated());
  CHECK(reply.edns);
  CHECK(reply.data(1).size() == 29);  // as many as fit
  CHECK(reply.size <= 512);
}

TEST_CASE("a server that cannot read the question is believed on its header alone") {
  Scene scene{asking({upstream(1)})};
  scene.ask("www.example.com", 1, {.id = 7, .udp_size = 0});
  const auto send = scene.only_send();
  CHECK(scene.reply_to(send, bare(send.query, rcode::kFormErr)));
  const Reply reply = scene.only_reply();
  CHECK(reply.rcode == rcode::kFormErr);
  CHECK(reply.questions == 1);  // clients know by it that the reply is theirs
}

TEST_CASE("recursion is offered with every relayed reply, also of an authoritative server") {
  Scene scene;
  scene.ask("www.example.com", 1);
  const auto send = scene.only_send();
  Bytes reply = reply_of(send.query);
  reply[3] = std::byte{0};
  CHECK(scene.reply_to(send, reply));
  const auto delivered = scene.replies();
  REQUIRE(delivered.size() == 1);
  CHECK(std::to_integer<int>(delivered[0].reply[3]) == 0x80);
}

TEST_CASE("a flood of names that nobody answers for leaves room for others") {
  ForwarderOptions options = two_upstreams();
  options.cache_octets = 1 << 20;
  Scene scene{options};
  const std::size_t names = Forwarder::kMaxTimers + 10;  // more than is kept of those that ended
  for (std::size_t i = 0; i < names; ++i) scene.ask("n" + std::to_string(i) + ".example", i);
  const auto given_up = scene.replies();
  REQUIRE(given_up.size() == names - Forwarder::kMaxExchanges);
  for (std::size_t i = 0; i < given_up.size(); ++i) {
    if (given_up[i].client != i || given_up[i].rcode != rcode::kServFail) FAIL("at " << i);
  }
  CHECK(scene.forwarder.stats().given_up == given_up.size());
  CHECK(scene.forwarder.cache().size() == 0);  // it says nothing of the names
  scene.sends();
  scene.ask("www.example", 1);
  CHECK(scene.replies().size() == 1);
  const auto send = scene.only_send();
  scene.reply_to(send, reply_of(send.query));
  CHECK(scene.only_reply().rcode == rcode::kNoError);
}

TEST_CASE("clients that wait are bounded, and what is over gets SERVFAIL") {
  Scene scene;
  for (std::size_t i = 0; i < Forwarder::kMaxExchanges; ++i) {
    scene.ask("n" + std::to_string(i) + ".example", i);
  }
  // All may wait for one name.
  for (std::size_t i = Forwarder::kMaxExchanges; i < Forwarder::kMaxWaiters; ++i) {
    scene.ask("n0.example", i);
  }
  CHECK(scene.replies().empty());
  scene.ask("n0.example", 1);
  CHECK(scene.only_reply().rcode == rcode::kServFail);
  scene.ask("n1.example", 1);
  CHECK(scene.only_reply().rcode == rcode::kServFail);
  CHECK(scene.forwarder.in_flight() == Forwarder::kMaxExchanges);
  // Whoever is answered makes room.
  const auto send = scene.sends().at(1);
  scene.reply_to(send, reply_of(send.query));
  CHECK(scene.replies().size() == 1);
  scene.ask("n0.example", 1);
  CHECK(scene.replies().empty());
  // Another name has room all the same.
  scene.ask("one.more.example", 1);
  CHECK(scene.replies().size() > 1);
  CHECK(scene.sends().size() == 1);
}

TEST_CASE("many clients may wait for one name") {
  Scene scene;
  for (std::uint64_t i = 0; i < 1000; ++i) scene.ask("www.example", i);
  CHECK(scene.replies().empty());
  const auto send = scene.only_send();
  scene.reply_to(send, reply_of(send.query));
  const auto replies = scene.replies();
  CHECK(replies.size() == 1000);
  for (const auto& deliver : replies) CHECK(deliver.rcode == rcode::kNoError);
}

TEST_CASE("a large answer that very many wait for over TCP is cut for each") {
  const auto octets = [](std::uint64_t clients, std::uint16_t records) {
    Scene scene;
    for (std::uint64_t client = 1; client <= clients; ++client) {
      scene.ask("www.example.com", client, {.id = 7}, Transport::tcp);
    }
    const auto send = scene.only_send();
    scene.reply_to(send, reply_of(send.query, 0, records));
    std::size_t sum = 0;
    for (const auto& deliver : scene.replies()) sum += deliver.reply.size();
    return sum;
  };
  const std::size_t whole = octets(1, 4000);
  const std::size_t fit = Forwarder::kMaxBurst / whole;
  CHECK(octets(fit, 4000) == fit * whole);
  CHECK(octets(fit + 1, 4000) <= Forwarder::kMaxBurst);
  CHECK(octets(3000, 4000) > std::size_t{3000} * 1000);
  CHECK(octets(3000, 4000) <= Forwarder::kMaxBurst);
}

TEST_CASE("who is given up for others has an old answer, if there is one") {
  ForwarderOptions options = two_upstreams();
  options.cache_octets = 1 << 20;
  Scene scene{options};
  scene.ask("old.example", 1);
  const auto send = scene.only_send();
  scene.reply_to(send, reply_of(send.query));
  CHECK(scene.only_reply().records.at(0).ttl == 60);
  scene.now += 1h;
  scene.ask("old.example", 1, {.id = 9});
  for (std::size_t i = 0; i < Forwarder::kMaxExchanges; ++i) {
    scene.ask("n" + std::to_string(i) + ".example", i);
  }
  const Reply old = scene.only_reply();
  CHECK(old.id == 9);
  CHECK(old.rcode == rcode::kNoError);
  REQUIRE(old.records.size() == 1);
  CHECK(old.records[0].ttl == 30);
  CHECK(scene.forwarder.stats().cache_stale == 1);
}

TEST_SUITE_END();
