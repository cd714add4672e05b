#include "gossip/io/datagram_port.hpp"

#include <thread>
#include <vector>

#include <doctest/doctest.h>

#include "gossip/core/gossip.hpp"
#include "gossip/io/seal.hpp"
#include "tests/support/netns.hpp"

namespace muster::gossip {
namespace {

using namespace std::chrono_literals;

constexpr std::size_t kDeferredSize = 49;

/// A port that sends to itself, in a private network namespace.
struct LoopedPort {
  explicit LoopedPort(const char* listen = "127.0.0.1:7000", const char* target = "127.0.0.1:7000")
      : endpoint{*Endpoint::parse(target)} {
    host.run([&] {
      REQUIRE_FALSE(port.bind(*Endpoint::parse(listen), false));
      REQUIRE_FALSE(port.defer_datagrams(kDeferredSize));
    });
    // The kernel enables timestamps asynchronously.
    for (int attempt = 0; age < 10ms; ++attempt) {
      REQUIRE(attempt < 1000);
      send({kDeferredSize});
      std::this_thread::sleep_for(10ms);
      receive();
    }
  }
  void send(const std::vector<std::size_t>& sizes) {
    std::vector<Datagram> datagrams;
    datagrams.reserve(sizes.size());
    for (const std::size_t size : sizes)
      datagrams.push_back({endpoint, std::vector<std::byte>(size)});
    CHECK(port.send(datagrams) == 0);
  }
  std::vector<std::size_t> receive() {
    std::vector<std::size_t> sizes;
    port.receive([&](const Endpoint& from, auto bytes, auto waited) {
      CHECK(from == endpoint);
      sizes.push_back(bytes.size());
      age = waited;
    });
    return sizes;
  }

  testing::Netns host;
  boost::asio::io_context context;
  DatagramPort port{context};
  Endpoint endpoint;
  std::chrono::nanoseconds age{};
};

TEST_CASE("gossip port: only heartbeats arrive without a wakeup") {
  MUSTER_NEEDS_NETNS();
  for (const auto& [listen, target] : {std::pair{"127.0.0.1:7000", "127.0.0.1:7000"},
                                       {"0.0.0.0:7000", "127.0.0.1:7000"},
                                       {"[::]:7000", "127.0.0.1:7000"},
                                       {"[::1]:7000", "[::1]:7000"}}) {
    LoopedPort loop{listen, target};
    loop.port.async_wait([](ErrorCode) {});
    loop.send({kDeferredSize});
    CHECK(loop.context.run_for(20ms) == 0);
    loop.send({kDeferredSize + 1});
    CHECK(loop.context.run_for(30s) == 1);
    CHECK(loop.receive() == std::vector{kDeferredSize, kDeferredSize + 1});
  }
}

TEST_CASE("gossip port: neither socket's backlog overtakes the other's") {
  MUSTER_NEEDS_NETNS();
  LoopedPort loop;
  std::vector<std::size_t> sizes(70, 100);
  sizes.insert(sizes.end(), 70, kDeferredSize);
  sizes.insert(sizes.end(), {1, kDeferredSize, kMaxDatagram, kDeferredSize});
  loop.send(sizes);
  CHECK(loop.receive() == sizes);
}

TEST_CASE("gossip port: an unreachable peer does not stop the rest of a batch") {
  MUSTER_NEEDS_NETNS();
  LoopedPort loop;
  const Datagram routable{loop.endpoint, std::vector<std::byte>(1)};
  const Datagram unroutable{*Endpoint::parse("[::1]:7000"), routable.bytes};
  CHECK(loop.port.send(std::vector{unroutable, routable, unroutable, routable}) == 2);
  CHECK(loop.receive().size() == 2);
}

TEST_CASE("gossip port: a second daemon cannot bind it until it is closed") {
  MUSTER_NEEDS_NETNS();
  LoopedPort loop;
  loop.host.run([&] {
    for (const char* address : {"127.0.0.1:7000", "0.0.0.0:7000"}) {
      CHECK(DatagramPort{loop.context}.bind(*Endpoint::parse(address), true) ==
            boost::asio::error::address_in_use);
    }
    loop.port.close();
    CHECK_FALSE(DatagramPort{loop.context}.bind(loop.endpoint, true));
  });
}

TEST_CASE("gossip port: the deferred size is that of a heartbeat on the wire") {
  SodiumSealer keyed{{Key{}}};
  PlainSealer plain;
  const Endpoint self = *Endpoint::parse("127.0.0.1:7000");
  for (Sealer* sealer : std::vector<Sealer*>{&keyed, &plain}) {
    std::array links{Link{{{0, 1}, "test"}, *sealer}, Link{{{0, 2}, "test"}, *sealer}};
    std::vector<Datagram> wire;
    links[0].send(self, {}, {}, wire);
    for (std::size_t turn = 1; !wire.empty(); ++turn) {  // the handshake
      for (const Datagram& datagram : std::exchange(wire, {}))
        links[turn % 2].receive(self, datagram.bytes, {}, wire);
    }
    links[0].send(self, encode(Heartbeat{0xFFFF'FFFF}), {}, wire);
    CHECK(wire.at(0).bytes.size() == heartbeat_size(*sealer));
  }
}

}  // namespace
}  // namespace muster::gossip
