#include <arpa/inet.h>
#include <atomic>
#include <csignal>
#include <fcntl.h>
#include <filesystem>
#include <netinet/in.h>
#include <optional>
#include <sys/socket.h>
#include <sys/wait.h>
#include <thread>

#include <doctest/doctest.h>

#include "lb/io/bpf/pins.hpp"
#include "tests/scenarios/lb_fixture.hpp"
#include "tests/support/skip.hpp"
#ifdef MUSTER_HAS_BPF
#include <bpf/bpf.h>

#include "lb/io/bpf/kernel.hpp"
#include "lb/io/bpf/table.hpp"
#endif

/// What the bpf driver does beyond what all drivers do.
namespace muster::lb {
namespace {

#ifdef MUSTER_HAS_BPF
/// Returns why driver bpf cannot run here, or an empty string if it can. Does not use the driver,
/// so that a broken driver fails its tests instead of skipping them.
std::string bpf_missing() {
  const BpfRoom& room = BpfRoom::get();
  if (!room.missing().empty()) return room.missing();

  constexpr int kNetnsCookie = 71;  // SO_NETNS_COOKIE, added in Linux 5.14
  const Socket probe{::socket(AF_INET, SOCK_DGRAM, 0)};
  std::uint64_t cookie = 0;
  socklen_t size = sizeof cookie;
  if (::getsockopt(probe.fd(), SOL_SOCKET, kNetnsCookie, &cookie, &size) != 0) {
    return "this kernel has no network namespace cookies";
  }

  const int cgroup = ::open(room.cgroup().c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  std::uint32_t programs = 0;
  const int result =
      ::bpf_prog_query(cgroup, BPF_CGROUP_INET4_CONNECT, 0, nullptr, nullptr, &programs);
  ::close(cgroup);
  return result == 0 ? "" : "cgroup BPF programs are unsupported or not permitted";
}
#else
std::string bpf_missing() {
  return "muster was built without driver bpf";
}
#endif

#define MUSTER_NEEDS_BPF()                                      \
  do {                                                          \
    MUSTER_NEEDS_NETNS();                                       \
    if (const auto missing = bpf_missing(); !missing.empty()) { \
      ::muster::testing::skip(missing);                         \
      return;                                                   \
    }                                                           \
  } while (false)

BalancerOptions in_room() {
  BalancerOptions options;
  options.reconcile_interval = Duration{100};
  return options;
}

Task web(int i, const std::string& vip = "11.0.0.1") {
  return task(vip + std::to_string(i), {literal(vip, 80)},
              {"10.2.0." + std::to_string(i) + ":8080"});
}

/// How many flows to the VIP range were translated: none if bpf has done it.
std::string translated(const Netns& netns) {
  return netns.shell("conntrack -L 2>/dev/null | grep -c 'dst=11\\.' || true");
}

sockaddr_in v4(const std::string& text) {
  const Endpoint endpoint = at(text);
  sockaddr_in out{};
  out.sin_family = AF_INET;
  out.sin_port = htons(endpoint.port.number());
  ::inet_pton(AF_INET, endpoint.address.to_string().c_str(), &out.sin_addr);
  return out;
}
sockaddr_in6 v6(const std::string& address, std::uint16_t port) {
  sockaddr_in6 out{};
  out.sin6_family = AF_INET6;
  out.sin6_port = htons(port);
  ::inet_pton(AF_INET6, address.c_str(), &out.sin6_addr);
  return out;
}

template <class Address>
void send_unconnected(int fd, const Address& to) {
  ::sendto(fd, "?", 1, 0, reinterpret_cast<const sockaddr*>(&to), sizeof to);
}

/// Returns the next response, with a remark if its source is not `to`.
template <class Address>
std::string receive_unconnected(int fd, const Address& to) {
  const timeval limit{.tv_sec = 5, .tv_usec = 0};
  ::setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
  char buffer[256];
  Address from{};
  socklen_t size = sizeof from;
  const ssize_t got =
      ::recvfrom(fd, buffer, sizeof buffer, 0, reinterpret_cast<sockaddr*>(&from), &size);
  if (got < 0) return std::strerror(errno);
  const bool from_vip = std::memcmp(&from, &to, sizeof from) == 0;
  return std::string{buffer, static_cast<std::size_t>(got)} + (from_vip ? "" : " from elsewhere");
}

template <class Address>
std::string ask_unconnected(int fd, const Address& to) {
  send_unconnected(fd, to);
  return receive_unconnected(fd, to);
}

TEST_CASE("on bpf scrapes skip the maps until the programs have balanced an app's connection") {
  MUSTER_NEEDS_BPF();
  const Topology net;
  const auto server = net.serve("10.2.0.1:8080");
  const auto driver = net.node.run([] {
    auto opened = new_driver("bpf");
    DriverConfig config;
    config.range_v4 = Prefix::parse("11.0.0.0/8");
    config.bpf_cgroup = bpf_cgroup("bpf");
    REQUIRE(opened->open(config).has_value());
    return opened;
  });
  const Vip self_test = tcp("11.0.0.0:61421");
  const Vip app = tcp("11.0.0.1:80");
  Transaction transaction{.reset = true};
  for (const Vip& vip : {self_test, app}) {
    transaction.commands.emplace_back(PutSlot{vip, 0, at("10.2.0.1:8080")});
    transaction.commands.emplace_back(PutSelector{vip, {Policy::random, 1}});
  }
  REQUIRE(driver->apply(transaction).has_value());
  const auto counted_slots_after_connection_to = [&](const Vip& vip) {
    REQUIRE(net.node.run([&] { return ask_tcp(vip.endpoint); }) == "10.2.0.1:8080");
    return driver->read_counts().value().size();
  };
  CHECK(counted_slots_after_connection_to(self_test) == 0);
  CHECK(counted_slots_after_connection_to(app) == 2);
}

TEST_CASE("on bpf the node's own connections are translated before there is a packet") {
  MUSTER_NEEDS_BPF();
  Topology net;
  const auto one = net.serve("10.2.0.1:8080");
  const auto two = net.serve("[fd00:2::1]:8080");
  Node node{net.node, in_room(), "bpf"};
  node.allocate(allocation("web.marathon", "11.0.0.1", "fd01:c::1"));
  node.add(task("1", {named("web.marathon", 80)}, {"10.2.0.1:8080", "[fd00:2::1]:8080"}));
  net.node.run([] {
    for (const char* to : {"11.0.0.1:80", "[fd01:c::1]:80"}) {
      CAPTURE(to);
      CHECK(ask_tcp(at(to)).ends_with(":8080"));
      const Attempt attempt = connect_tcp(at(to));
      REQUIRE(attempt.error == 0);
      CHECK(attempt.socket->peer() == at(to));  // the address that was dialled
    }
    // An IPv4 VIP by an IPv6 socket.
    const Socket mapped{::socket(AF_INET6, SOCK_STREAM, 0)};
    const auto to = v6("::ffff:11.0.0.1", 80);
    CHECK(::connect(mapped.fd(), reinterpret_cast<const sockaddr*>(&to), sizeof to) == 0);
    sockaddr_in6 peer{};
    socklen_t size = sizeof peer;
    ::getpeername(mapped.fd(), reinterpret_cast<sockaddr*>(&peer), &size);
    CHECK(std::memcmp(&peer, &to, sizeof to) == 0);
  });
  CHECK(translated(net.node) == "0\n");
  // A container has a namespace of its own: it is nftables'.
  net.client.run([] { CHECK(ask_tcp(at("11.0.0.1:80")) == "10.2.0.1:8080"); });
  CHECK(translated(net.node) == "1\n");
  CHECK(eventually([&] {  // both are counted
    const auto vips = node.call([](Balancer& balancer) { return balancer.vips(); });
    return vips.at(0).backends.at(0).connections + vips.at(1).backends.at(0).connections == 6;
  }));
}

#ifdef MUSTER_HAS_BPF
/// Checks that the driver tracks an open connection of `protocol` and forgets it once it closes.
void check_closed_connection_is_forgotten(int protocol) {
  Topology net;
  const auto one = net.serve("10.2.0.1:8080");
  Node node{net.node, in_room(), "bpf"};
  node.add(task("1", {literal("11.0.0.1", 80)}, {"10.2.0.1:8080"}));
  const auto noted = [] {
    const UniqueFd dialled = bpf::dialled_before("muster");
    int count = 0;
    std::uint64_t socket = 0;
    const void* before = nullptr;
    while (::bpf_map_get_next_key(dialled.get(), before, &socket) == 0) {
      before = &socket;
      ++count;
    }
    return count;
  };
  net.node.run([&] {
    const Socket client{::socket(AF_INET, SOCK_STREAM, protocol)};
    REQUIRE(client.fd() >= 0);
    const auto to = v4("11.0.0.1:80");
    REQUIRE(::connect(client.fd(), reinterpret_cast<const sockaddr*>(&to), sizeof to) == 0);
    CHECK(noted() == 1);
  });
  CHECK(eventually([&] { return net.node.run(noted) == 0; }));
}

TEST_CASE("on bpf a closed TCP connection leaves no map entry") {
  MUSTER_NEEDS_BPF();
  check_closed_connection_is_forgotten(IPPROTO_TCP);
}

TEST_CASE("on bpf nothing is left of connections that have ended, MPTCP's neither") {
  MUSTER_NEEDS_BPF();
  const bool has_mptcp =
      Netns{}.run([] { return Socket{::socket(AF_INET, SOCK_STREAM, IPPROTO_MPTCP)}.fd() >= 0; });
  if (!has_mptcp) {
    testing::skip("this kernel has no MPTCP");
    return;
  }
  check_closed_connection_is_forgotten(IPPROTO_MPTCP);
}
#endif

TEST_CASE("on bpf udp clients, connected or not, are answered by the VIP") {
  MUSTER_NEEDS_BPF();
  Topology net;
  const auto one = net.serve("10.2.0.1:5353");
  const auto two = net.serve("[fd00:2::1]:5353");
  Node node{net.node, in_room(), "bpf"};
  node.allocate(allocation("dns.marathon", "11.0.0.1", "fd01:c::1"));
  node.add(
      task("1", {named("dns.marathon", 53, Protocol::udp)}, {"10.2.0.1:5353", "[fd00:2::1]:5353"}));
  net.node.run([] {
    CHECK(ask_udp(at("11.0.0.1:53")) == "10.2.0.1:5353");
    CHECK(ask_udp(at("[fd01:c::1]:53")) == "[fd00:2::1]:5353");
  });
  net.node.shell("conntrack -F 2>/dev/null");  // nftables has balanced the connected sockets
  net.node.run([] {
    const Socket four{::socket(AF_INET, SOCK_DGRAM, 0)};
    for (const char* destination : {"11.0.0.1:53", "10.2.0.1:5353", "11.0.0.1:53"}) {
      CHECK(ask_unconnected(four.fd(), v4(destination)) == "10.2.0.1:5353");
    }
    const Socket six{::socket(AF_INET6, SOCK_DGRAM, 0)};
    CHECK(ask_unconnected(six.fd(), v6("fd01:c::1", 53)) == "[fd00:2::1]:5353");
    CHECK(ask_unconnected(six.fd(), v6("fd00:2::1", 5353)) == "[fd00:2::1]:5353");
    CHECK(ask_unconnected(six.fd(), v6("::ffff:11.0.0.1", 53)) == "10.2.0.1:5353");
  });
  CHECK(translated(net.node) == "0\n");
}

TEST_CASE("on bpf UDP sockets move to another backend when theirs is removed") {
  MUSTER_NEEDS_BPF();
  Topology net;
  const auto one = net.serve("10.2.0.1:53");
  const auto two = net.serve("10.2.0.2:53");
  Node node{net.node, in_room(), "bpf"};
  const Task first = task("1", {literal("11.0.0.1", 53, Protocol::udp)}, {"10.2.0.1:53"});
  node.add(first);
  const Socket connected = net.node.run([] { return connect_udp(at("11.0.0.1:53")); });
  const Socket unconnected = net.node.run([] { return Socket{::socket(AF_INET, SOCK_DGRAM, 0)}; });
  CHECK(ask(connected) == "10.2.0.1:53");
  CHECK(ask_unconnected(unconnected.fd(), v4("11.0.0.1:53")) == "10.2.0.1:53");
  node.add(task("2", {literal("11.0.0.1", 53, Protocol::udp)}, {"10.2.0.2:53"}));
  CHECK(ask(connected) == "10.2.0.1:53");
  node.remove(first);
  CHECK(eventually([&] { return ask(connected) == "10.2.0.2:53"; }));
  CHECK(ask_unconnected(unconnected.fd(), v4("11.0.0.1:53")) == "10.2.0.2:53");
}

TEST_CASE("a connection that bpf has translated keeps its peer address with new programs") {
  MUSTER_NEEDS_BPF();
  Topology net;
  const auto server = net.serve("10.2.0.1:8080");
  std::optional<Node> node{std::in_place, net.node, in_room(), "bpf"};
  node->add(web(1));
  const Attempt attempt = net.node.run([] { return connect_tcp(at("11.0.0.1:80")); });
  REQUIRE(attempt.error == 0);
  node.reset();
  // Incomplete pins are replaced, like those of another version.
  std::filesystem::remove(net.node.run([] { return *bpf::pin_folder("muster"); }) + "/about");
  int wrong_addresses = 0;
  {
    const std::jthread observer{[&](const std::stop_token& stop) {
      for (; !stop.stop_requested(); std::this_thread::sleep_for(std::chrono::microseconds{200})) {
        if (attempt.socket->peer() != at("11.0.0.1:80")) ++wrong_addresses;
      }
    }};
    node.emplace(net.node, in_room(), "bpf");
    node->add(web(1));
  }
  CHECK(wrong_addresses == 0);
  CHECK(attempt.socket->peer() == at("11.0.0.1:80"));
}

TEST_CASE("on bpf UDP responses still come from the VIP after the programs are replaced") {
  MUSTER_NEEDS_BPF();
  Topology net;
  const auto server = net.serve("10.2.0.1:53");
  const Task dns = task("1", {literal("11.0.0.1", 53, Protocol::udp)}, {"10.2.0.1:53"});
  std::optional<Node> node{std::in_place, net.node, in_room(), "bpf"};
  node->add(dns);
  const Socket client = net.node.run([] { return Socket{::socket(AF_INET, SOCK_DGRAM, 0)}; });
  const sockaddr_in vip = v4("11.0.0.1:53");
  send_unconnected(client.fd(), vip);
  REQUIRE(translated(net.node) == "0\n");
  node.reset();
  std::filesystem::remove(net.node.run([] { return *bpf::pin_folder("muster"); }) + "/about");
  node.emplace(net.node, in_room(), "bpf");
  node->add(dns);
  CHECK(receive_unconnected(client.fd(), vip) == "10.2.0.1:53");
}

TEST_CASE("on bpf a VIP with a backend that does not answer is nftables' for a while") {
  MUSTER_NEEDS_BPF();
  Topology net;
  const auto alive = net.serve("10.2.0.1:8080");
  net.backends.shell(
      "nft 'table ip dead { chain in { type filter hook input priority 0; "
      "ip daddr 10.2.0.2 drop; }; }'");
  std::chrono::milliseconds patience{};
  SUBCASE("once the kernel has asked again") {
    patience = std::chrono::milliseconds{1500};
  }
  SUBCASE("though its clients give up before") {
    patience = std::chrono::milliseconds{300};
  }
  BalancerOptions options = in_room();
  options.reconcile_interval = Duration{30000};
  Node node{net.node, options, "bpf"};
  node.add(web(1));
  node.add(web(2));
  net.node.run([&] {
    // The first that meets the dead one waits in vain.
    int unlucky = 0;
    for (int i = 0; i < 64 && unlucky == 0; ++i) {
      unlucky += connect_tcp(at("11.0.0.1:80"), patience).error != 0 ? 1 : 0;
    }
    CHECK(unlucky == 1);
    const std::string before = translated(net.node);
    for (int i = 0; i < 6; ++i) {
      CHECK(ask_tcp(at("11.0.0.1:80"), std::chrono::seconds{15}) == "10.2.0.1:8080");
    }
    CHECK(translated(net.node) != before);
  });
  // Once it is without the dead one, it is clean.
  node.remove(web(2));
  net.node.shell("conntrack -F 2>/dev/null");
  net.node.run([] { CHECK(ask_tcp(at("11.0.0.1:80")) == "10.2.0.1:8080"); });
  CHECK(translated(net.node) == "0\n");
}

TEST_CASE("on bpf a policy that the programs do not have is left to nftables") {
  MUSTER_NEEDS_BPF();
  Topology net;
  const auto one = net.serve("10.2.0.1:8080");
  BalancerOptions options = in_room();
  options.policy = Policy::round_robin;
  Node node{net.node, options, "bpf"};
  node.add(web(1));
  net.node.run([] { CHECK(ask_tcp(at("11.0.0.1:80")) == "10.2.0.1:8080"); });
  CHECK(translated(net.node) == "1\n");
}

TEST_CASE("bpf and nft follow one another without a failed connection, and a restart adopts") {
  MUSTER_NEEDS_BPF();
  Topology net;
  const auto one = net.serve("10.2.0.1:8080");
  const auto everything = [] { return Node::delta_of({added(web(1))}); };
  const std::string folder = net.node.run([] { return *bpf::pin_folder("muster"); });
  const auto pins = [&folder] {
    std::map<std::string, std::filesystem::file_time_type> found;
    std::error_code error;
    for (const auto& entry : std::filesystem::directory_iterator{folder, error}) {
      found[entry.path().filename()] = entry.last_write_time();
    }
    return found;
  };
  std::atomic<bool> stop = false;
  std::atomic<long> good = 0;
  std::atomic<long> bad = 0;
  {
    Node node{net.node, in_room(), "nft"};
    node.apply(everything());
  }
  std::thread load{[&] {
    net.node.enter();
    while (!stop) ++(connect_tcp(at("11.0.0.1:80")).error == 0 ? good : bad);
  }};
  const auto some_more = [&good] {
    const long before = good;
    return eventually([&] { return good > before + 50; });
  };
  std::map<std::string, std::filesystem::file_time_type> before;
  for (const std::string name : {"bpf", "bpf", "nft", "bpf"}) {
    CAPTURE(name);
    Node node{net.node, in_room(), name};
    node.apply(everything());
    CHECK(some_more());
    if (name == "nft") {
      CHECK(eventually([&] { return pins().empty(); }));
    } else {
      CHECK_FALSE(pins().empty());
      if (!before.empty()) CHECK(pins() == before);
    }
    before = pins();
    CHECK(some_more());
    CHECK(node.status().driver == name);
    CHECK(node.status().healthy);
  }
  stop = true;
  load.join();
  CHECK(bad == 0);
  net.node.run([] {
    const auto removed = clean_up();
    REQUIRE(removed.has_value());
    CHECK(removed->at(0).find(bpf::kFileSystem) != std::string::npos);
  });
  CHECK(pins().empty());
}

#ifdef MUSTER_HAS_BPF
TEST_CASE("on bpf what somebody else does to the maps is found by the next comparison") {
  MUSTER_NEEDS_BPF();
  Topology net;
  const auto one = net.serve("10.2.0.1:8080");
  Node node{net.node, in_room(), "bpf"};
  node.add(web(1));
  node.add(web(3, "11.0.0.3"));
  std::string detail;
  const auto maps =
      net.node.run([&] { return bpf::attach("muster", testing::BpfRoom::get().cgroup(), detail); });
  REQUIRE_MESSAGE(maps.has_value(), detail);
  const auto right = *bpf::read(*maps);
  CHECK(right.balanced.size() == 2);
  const std::vector<bpf::Writes> harms{
      {.puts = {}, .balance = {}, .leave = {tcp("11.0.0.1:80")}, .drops = {}},
      {.puts = {}, .balance = {}, .leave = {}, .drops = {{tcp("11.0.0.3:80"), 0}}},
      {.puts = {{tcp("11.0.0.1:80"), 0, at("10.9.9.9:9")}},
       .balance = {},
       .leave = {},
       .drops = {}},
      {.puts = {{tcp("11.7.7.7:80"), 0, at("10.9.9.9:9")}},
       .balance = {{tcp("11.7.7.7:80"), 1}},
       .leave = {},
       .drops = {}}};
  for (const bpf::Writes& harm : harms) {
    CHECK(bpf::write(*maps, harm).empty());
    CHECK(eventually([&] {
      const auto now = bpf::read(*maps);
      return now && now->balanced == right.balanced && now->slots == right.slots;
    }));
  }
  CHECK(node.status().healthy);
}
#endif

TEST_CASE("what driver bpf lacks is said in plain words") {
  MUSTER_NEEDS_NETNS();
  const Netns netns;
  DriverConfig config;
  config.range_v4 = Prefix::parse("11.0.0.0/8");
  config.bpf_cgroup = "/nowhere/at/all";
  const auto findings = netns.run([&] { return check_driver("bpf", config); });
  REQUIRE_FALSE(findings.empty());
  CHECK(findings[0].level == PreflightResult::Level::missing);
  MESSAGE(findings[0].what << " -> " << findings[0].remedy);
  const bool known = findings[0].what.find("/nowhere/at/all") != std::string::npos ||
                     findings[0].remedy == make_error_code(Errc::no_bpf).message() ||
                     findings[0].remedy == make_error_code(Errc::no_bpf_fs).message() ||
                     findings[0].remedy == make_error_code(Errc::no_bpf_build).message();
  CHECK(known);
  CHECK(netns.shell("nft list tables").empty());
}

}  // namespace
}  // namespace muster::lb
