#include <chrono>
#include <cstdint>
#include <cstring>
#include <netinet/in.h>
#include <sys/socket.h>
#include <thread>

#include <doctest/doctest.h>

#include "base/io/nft/tables.hpp"
#include "lb/io/nft/rules.hpp"
#include "lb/io/nft/udp.hpp"
#include "tests/scenarios/lb_fixture.hpp"

/// The map that corrects the source address of UDP responses.
namespace muster::lb {
namespace {

sockaddr_in socket_address(const Endpoint& endpoint) {
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(endpoint.port.number());
  std::memcpy(&address.sin_addr, endpoint.address.octets().data(), sizeof address.sin_addr);
  return address;
}

/// Sends one datagram from each of `count` source ports.
void open_flows(const Endpoint& vip, const IpAddress& source, std::uint64_t count) {
  constexpr std::uint64_t kFirstPort = 1024;
  const sockaddr_in destination = socket_address(vip);
  for (std::uint64_t number = kFirstPort; number < kFirstPort + count; ++number) {
    const Socket client = Socket::udp_bound({source, port(number)});
    ::sendto(client.fd(), "x", 1, 0, reinterpret_cast<const sockaddr*>(&destination),
             sizeof destination);
  }
}

TEST_CASE("many short UDP flows do not stop a wildcard backend's responses to other clients") {
  MUSTER_NEEDS_NETNS();
  MUSTER_EXCEPT_IPTABLES("the task must listen on its own address");
  constexpr int kFlowsPerAddress = 33'000;
  const Topology net;
  const auto dns =
      net.node.run([] { return std::make_unique<NameServer>(at("0.0.0.0:5353"), "dns"); });
  const Socket metrics = net.node.run([] { return Socket::udp_bound(at("10.2.0.254:8125")); });
  Node node{net.node};
  node.add(task("1", {literal("11.9.0.1", 53, Protocol::udp)}, {"10.2.0.254:5353"}));
  node.add(task("2", {literal("11.9.0.2", 8125, Protocol::udp)}, {"10.2.0.254:8125"}));
  net.client.shell("ip addr add 10.1.0.3/24 dev eth0");
  net.client.run([&] {
    for (const char* source : {"10.1.0.2", "10.1.0.3"}) {
      open_flows(at("11.9.0.2:8125"), ip(source), kFlowsPerAddress);
    }
    CHECK(ask_udp(at("11.9.0.1:53")) == "dns");
  });
  CHECK(metrics.receive() == "x");
}

TEST_CASE("the UDP hooks and the rules for outside VIPs come with the first VIP that needs them") {
  MUSTER_NEEDS_NETNS();
  if (on_ipvs()) return;
  const Topology net;
  const auto dns =
      net.node.run([] { return std::make_unique<NameServer>(at("0.0.0.0:5353"), "dns"); });
  Node node{net.node};
  const auto count = [&net](const std::string& text) {
    return std::stoi(net.node.shell("nft list table ip muster | grep -c '" + text + "' || true"));
  };
  const auto responds = [&net](const char* vip) {
    return net.client.run([vip] { return ask_udp(at(vip)) == "dns"; });
  };
  node.add(task("tcp", {literal("11.9.0.1", 80)}, {"10.2.0.1:8080"}));
  CHECK(count("chain own_") == 0);
  CHECK(count("@outside_ports") == 0);

  node.add(task("1", {literal("11.9.0.1", 53, Protocol::udp)}, {"10.2.0.254:5353"}));
  CHECK(responds("11.9.0.1:53"));
  CHECK(count("@outside_ports") == 0);
  node.add(task("2", {literal("10.99.0.1", 53, Protocol::udp)}, {"10.2.0.254:5353"}));
  node.add(task("3", {literal("10.99.0.1", 54, Protocol::udp)}, {"10.2.0.254:5353"}));
  CHECK(responds("10.99.0.1:54"));
  CHECK(count("chain own_") == 2);
  CHECK(count("@outside_ports") == 4);

  for (const char* damage :
       {"nft flush chain ip muster prerouting",
        "nft 'flush chain ip muster own_answers; delete chain ip muster own_answers'"}) {
    CAPTURE(damage);
    net.node.shell(damage);
    CHECK(eventually([&] { return count("chain own_") == 2 && count("@outside_ports") == 4; }));
    CHECK(responds("10.99.0.1:53"));
  }
}

TEST_CASE("one client port gets responses from two VIPs of the same wildcard backend") {
  MUSTER_NEEDS_NETNS();
  MUSTER_EXCEPT_IPTABLES("the task must listen on its own address");
  const Topology net;
  const auto dns =
      net.node.run([] { return std::make_unique<NameServer>(at("0.0.0.0:5353"), "dns"); });
  Node node{net.node};
  node.add(task("1", {literal("11.9.0.1", 53, Protocol::udp)}, {"10.2.0.254:5353"}));
  node.add(task("2", {literal("11.9.0.2", 53, Protocol::udp)}, {"10.2.0.254:5353"}));
  // The two flows have the same reply tuple, so the kernel translates the second one's client port.
  for (const char* vip : {"11.9.0.1:53", "11.9.0.2:53"}) {
    CAPTURE(vip);
    const Socket client = net.client.run([] { return Socket::udp_bound(at("10.1.0.2:40000")); });
    const sockaddr_in to = socket_address(at(vip));
    REQUIRE(::connect(client.fd(), reinterpret_cast<const sockaddr*>(&to), sizeof to) == 0);
    REQUIRE(::send(client.fd(), "?", 1, 0) == 1);
    CHECK(client.receive() == "dns");
  }
}

TEST_CASE("an open UDP flow gets responses while the only backend of its VIP is draining") {
  MUSTER_NEEDS_NETNS();
  if (on_ipvs()) return;  // IPVS moves the flows of a draining backend immediately
  const Topology net;
  const auto dns =
      net.node.run([] { return std::make_unique<NameServer>(at("0.0.0.0:5353"), "dns"); });
  Node node{net.node};
  const Task server = task("1", {literal("11.9.0.1", 53, Protocol::udp)}, {"10.2.0.254:5353"});
  node.add(server);
  const Socket client = net.client.run([] { return Socket::udp_bound(at("10.1.0.2:40000")); });
  const sockaddr_in to = socket_address(at("11.9.0.1:53"));
  REQUIRE(::connect(client.fd(), reinterpret_cast<const sockaddr*>(&to), sizeof to) == 0);
  const auto responds = [&client] {
    return ::send(client.fd(), "?", 1, 0) == 1 && client.receive() == "dns";
  };
  REQUIRE(responds());

  Task unhealthy = server;
  unhealthy.health = Health::unhealthy;
  node.apply(Node::delta_of({changed(server, unhealthy)}));
  REQUIRE(net.node.shell("nft list set ip muster refused_udp").contains("11.9.0.1"));
  CHECK(responds());

  // A refused flow gets no response, and must not take up an entry.
  net.node.shell("nft flush map ip muster udp_responses");
  CHECK(net.node.run([] { return ask_udp(at("11.9.0.1:53")); }) != "dns");
  CHECK(!net.node.shell("nft list map ip muster udp_responses").contains("elements"));

  net.node.shell("nft 'flush chain ip muster own_answers; delete chain ip muster own_answers'");
  CHECK(eventually(responds));
}

TEST_CASE("the response to a direct request keeps its source address after a request to a VIP") {
  MUSTER_NEEDS_NETNS();
  MUSTER_EXCEPT_IPTABLES("the task must listen on its own address");
  const Topology net;
  const Socket server = net.node.run([] { return Socket::udp_bound(at("0.0.0.0:5353")); });
  Node node{net.node};
  node.add(task("1", {literal("11.9.0.1", 53, Protocol::udp)}, {"10.2.0.254:5353"}));
  // A connected socket accepts only responses from the address that it sends to.
  const auto round_trip = [&](const char* destination) {
    const Socket client = net.client.run([] { return Socket::udp_bound(at("10.1.0.2:40000")); });
    const sockaddr_in to = socket_address(at(destination));
    const sockaddr_in back = socket_address(at("10.1.0.2:40000"));
    REQUIRE(::connect(client.fd(), reinterpret_cast<const sockaddr*>(&to), sizeof to) == 0);
    REQUIRE(::send(client.fd(), "?", 1, 0) == 1);
    REQUIRE(server.receive() == "?");
    ::sendto(server.fd(), "!", 1, 0, reinterpret_cast<const sockaddr*>(&back), sizeof back);
    return client.receive();
  };
  for (int round = 0; round < 200; ++round) {
    CAPTURE(round);
    REQUIRE(round_trip("11.9.0.1:53") == "!");
    REQUIRE(round_trip("10.1.0.1:5353") == "!");
    // Each round leaves a deleted entry in one hash bucket. The kernel rejects new entries unless
    // its worker thread can rehash the map at least every 16 rounds.
    std::this_thread::sleep_for(std::chrono::milliseconds{15});
  }
}

/// Writes only the correction, for all UDP flows.
struct SmallMapWriter : lb::nft::VipTableWriter {
  SmallMapWriter(netlink::Writer& out, netlink::Socket& socket, std::uint32_t capacity)
      : VipTableWriter{out, socket, "small", Family::v4} {
    table("test");
    udp_response_chains({[this] { match_protocol(Protocol::udp); }}, capacity);
    udp_response_hooks(0);
  }
};

TEST_CASE("a flow that does not fit into the response map is reported as a reached limit") {
  MUSTER_NEEDS_NETNS();
  MUSTER_EXCEPT_IPTABLES("the map requires nf_tables");
  constexpr int kCapacity = 4;
  const Topology net;
  const auto limit = [&net] {
    return net.node.run([] { return lb::nft::read_udp_response_limit({"absent", "small"}); });
  };
  const Socket server = net.node.run([] { return Socket::udp_bound(at("0.0.0.0:8125")); });
  const auto send_flows = [&](std::uint64_t count) {
    net.client.run([&] { open_flows(at("10.2.0.254:8125"), ip("10.1.0.2"), count); });
    for (std::uint64_t i = 0; i < count; ++i) REQUIRE(server.receive() == "x");
  };
  CHECK_FALSE(limit().has_value());
  net.node.run([] {
    auto socket = netlink::Socket::open(NETLINK_NETFILTER);
    REQUIRE(socket.has_value());
    netlink::Writer out;
    lb::nft::begin_batch(out, socket->next_sequence());
    const SmallMapWriter writer{out, *socket, kCapacity};
    REQUIRE(muster::nft::commit(*socket, out).has_value());
  });
  send_flows(kCapacity);
  CHECK(limit().value_or(Limit{.name = "", .used = 1, .most = 1}).ratio() == 0);
  send_flows(kCapacity + 1);
  CHECK(limit().value_or(Limit{}).ratio() == 1);
}

}  // namespace
}  // namespace muster::lb
