#include <algorithm>
#include <ctime>
#include <limits>
#include <map>
#include <set>
#include <string>
#include <sys/socket.h>
#include <thread>
#include <vector>

#include <doctest/doctest.h>
#include <linux/netlink.h>

#include "lb/io/nft/slot_reader.hpp"
#include "tests/scenarios/lb_fixture.hpp"

// Slot maps that are too large to dump, which the nft driver reads by key.
namespace muster::lb {
namespace {

std::unique_ptr<TestDriver> open_test_driver() {
  auto driver = new_driver("nft");
  DriverConfig config;
  config.range_v4 = Prefix::parse("11.0.0.0/8");
  REQUIRE(driver->open(config).has_value());
  return driver;
}

Vip numbered_vip(int number) {
  return tcp("11.0." + std::to_string(number / 250) + "." + std::to_string(1 + number % 250) +
             ":80");
}

/// Appends the commands for a VIP whose slots have the ports 1 to `size` of `host`.
void append_vip(std::vector<Command>& commands, const Vip& vip, std::uint32_t size,
                const std::string& host = "10.2.0.1") {
  const IpAddress address = IpAddress::parse(host).value();
  for (std::uint32_t index = 0; index < size; ++index) {
    commands.emplace_back(PutSlot{vip, index, {address, Port::from(index + 1).value()}});
  }
  commands.emplace_back(PutSelector{vip, {Policy::random, size}});
}

/// Returns the commands for the VIPs 11.0.0.1 to 11.0.0.4, with too many slots for a dump.
std::vector<Command> large_table() {
  static_assert(std::size_t{4} * kMaxSlots > lb::nft::kMaxDumpedSlots);
  std::vector<Command> commands;
  for (int number = 0; number < 4; ++number) append_vip(commands, numbered_vip(number), kMaxSlots);
  return commands;
}

AppliedTable read_and_adopt(TestDriver& driver) {
  auto state = driver.read();
  REQUIRE(state.has_value());
  REQUIRE(state->schema == KernelState::Schema::current);
  driver.adopt(*state);
  return std::move(state->vips);
}

/// Returns the lowest CPU time, in seconds, of two calls.
template <class Function>
double least_cpu_seconds(Function function) {
  const auto now = [] {
    timespec time{};
    ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
    return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_nsec) / 1e9;
  };
  double least = std::numeric_limits<double>::max();
  for (int call = 0; call < 2; ++call) {
    const double start = now();
    function();
    least = std::min(least, now() - start);
  }
  return least;
}

TEST_CASE("reading ten thousand VIPs takes time in proportion to their slots") {
  MUSTER_NEEDS_NETNS();
  static constexpr int kVipCount = 10'000;
  const auto read_seconds = [](std::uint32_t size) {
    return Netns{}.run([&] {
      const auto driver = open_test_driver();
      Transaction transaction{.reset = true};
      for (int number = 0; number < kVipCount; ++number) {
        append_vip(transaction.commands, numbered_vip(number), size);
      }
      REQUIRE(driver->apply(transaction).has_value());
      return std::pair{
          least_cpu_seconds([&] { CHECK(read_and_adopt(*driver).size() == kVipCount); }),
          least_cpu_seconds([&] { CHECK(driver->read_counts().has_value()); })};
    });
  };
  const auto [small_state, small_counts] = read_seconds(4);
  const auto [large_state, large_counts] = read_seconds(24);
  // Six times the slots: linear growth gives about 6, and quadratic growth about 36.
  CHECK(large_state / small_state < 16);
  // No VIP is in use, so the counters need no slots.
  CHECK(small_counts < small_state / 20);
  CHECK(large_counts < large_state / 20);
}

TEST_CASE("a large table is read exactly, also after another program deleted slots") {
  MUSTER_NEEDS_NETNS();
  MUSTER_EXCEPT_IPTABLES("requires driver nft");
  const Netns netns;
  std::vector<Command> commands = large_table();
  for (const char* vip : {"[fd01:c::1]:53", "[fd01:c::2]:53", "[fd01:c::3]:53", "[fd01:c::4]:53"}) {
    append_vip(commands, udp(vip), kMaxSlots, "fd00:2::1");
  }
  append_vip(commands, tcp("11.0.0.9:80"), 3);  // the last request is not full
  append_vip(commands, udp("11.0.0.9:80"), 2);  // the UDP map stays small
  commands.emplace_back(PutRefusal{tcp("11.0.0.10:80")});
  AppliedTable expected;
  REQUIRE(lb::apply(commands, expected));
  const auto driver = netns.run(open_test_driver);
  const auto matches_kernel = [&] {
    return netns.run([&] { return read_and_adopt(*driver) == expected; });
  };
  REQUIRE(driver->apply({.reset = true, .commands = commands}).has_value());
  CHECK(matches_kernel());

  // The first, middle and last keys of a request, and consecutive keys.
  std::vector<Command> deletions{DropSlot{tcp("11.0.0.9:80"), 2}};
  for (const std::uint32_t index : {0U, 30U, 63U, 64U, 65U, 200U, kMaxSlots - 1}) {
    deletions.emplace_back(DropSlot{numbered_vip(1), index});
  }
  const auto other = netns.run(open_test_driver);
  REQUIRE(other->apply({.commands = deletions}).has_value());
  REQUIRE(lb::apply(deletions, expected));
  CHECK(matches_kernel());

  netns.shell("nft flush map ip6 muster slots_udp");
  for (auto& [vip, applied] : expected) {
    if (vip.endpoint.address.is_v6()) applied.slots.clear();
  }
  CHECK(matches_kernel());
}

TEST_CASE("an orphaned slot in a large table does not block a new slot with its key") {
  MUSTER_NEEDS_NETNS();
  MUSTER_EXCEPT_IPTABLES("requires driver nft");
  Netns{}.run([] {
    const Vip shrunk = tcp("11.0.0.8:80");
    const Vip deleted = tcp("11.0.0.9:80");
    {  // A daemon is killed before it prunes the slots.
      const auto killed = open_test_driver();
      Transaction transaction{.reset = true, .commands = large_table()};
      for (const Vip& vip : {shrunk, deleted}) append_vip(transaction.commands, vip, 3);
      REQUIRE(killed->apply(transaction).has_value());
      const Transaction flip{
          .commands = {ReplaceSelector{shrunk, {Policy::random, 2}}, DropSelector{deleted}}};
      REQUIRE(killed->apply(flip).has_value());
    }
    const auto driver = open_test_driver();
    AppliedTable expected = read_and_adopt(*driver);
    REQUIRE(expected.at(shrunk).slots.size() == 2);
    REQUIRE_FALSE(expected.contains(deleted));

    Transaction growth{.commands = {PutSlot{shrunk, 2, at("10.2.0.2:80")},
                                    ReplaceSelector{shrunk, {Policy::random, 3}}}};
    append_vip(growth.commands, deleted, 4, "10.2.0.2");
    REQUIRE(driver->apply(growth).has_value());
    REQUIRE(lb::apply(growth.commands, expected));
    CHECK(driver->untouched());

    // A VIP that exists is a real conflict, and its slots stay as they are.
    Transaction duplicate;
    append_vip(duplicate.commands, deleted, 4, "10.2.0.3");
    CHECK_FALSE(driver->apply(duplicate).has_value());
    CHECK((read_and_adopt(*driver) == expected));
  });
}

TEST_CASE("the connections of a large table are counted") {
  MUSTER_NEEDS_NETNS();
  MUSTER_EXCEPT_IPTABLES("requires driver nft");
  const Topology net;
  const auto server = net.serve("10.2.0.1:8080");
  const Vip vip = tcp("11.0.0.9:80");
  Transaction transaction{.reset = true, .commands = large_table()};
  transaction.commands.emplace_back(PutSlot{vip, 0, at("10.2.0.1:8080")});
  transaction.commands.emplace_back(PutSelector{vip, {Policy::random, 1}});
  const auto driver = net.node.run(open_test_driver);
  REQUIRE(driver->apply(transaction).has_value());
  net.client.run([&] {
    for (int i = 0; i < 5; ++i) REQUIRE(connect_tcp(vip.endpoint).error == 0);
  });
  const auto counts = net.node.run([&] { return driver->read_counts(); });
  REQUIRE(counts.has_value());
  REQUIRE(counts->size() == 1);
  CHECK(counts->front().vip == vip);
  CHECK(counts->front().connections == 5);
  const auto state = net.node.run([&] { return driver->read(); });
  REQUIRE(state.has_value());
  CHECK(state->connections.at(vip).at(0) == 5);
}

/// Returns a transaction for 30 unused VIPs, and these VIPs with one backend each.
Transaction small_table(const std::map<Vip, Endpoint>& vips) {
  Transaction transaction{.reset = true};
  for (int number = 0; number < 30; ++number) {
    append_vip(transaction.commands, numbered_vip(number), 1);
  }
  for (const auto& [vip, backend] : vips) {
    transaction.commands.emplace_back(PutSlot{vip, 0, backend});
    transaction.commands.emplace_back(PutSelector{vip, {Policy::random, 1}});
  }
  return transaction;
}

TEST_CASE("the counters of used VIPs are read by key, also after their entries have expired") {
  MUSTER_NEEDS_NETNS();
  MUSTER_EXCEPT_IPTABLES("requires driver nft");
  const Topology net;
  const auto server = net.serve("10.2.0.1:8080");
  const auto server_v6 = net.serve("[fd00:2::1]:8080");
  const std::map<Vip, Endpoint> vips{{tcp("11.0.9.1:80"), at("10.2.0.1:8080")},
                                     {udp("11.0.9.1:80"), at("10.2.0.1:8080")},
                                     {tcp("[fd01:c::1]:80"), at("[fd00:2::1]:8080")},
                                     {udp("[fd01:c::1]:80"), at("[fd00:2::1]:8080")}};
  auto driver = net.node.run(open_test_driver);
  REQUIRE(driver->apply(small_table(vips)).has_value());
  const auto counted_vips = [&] {
    const auto counts = driver->read_counts();
    REQUIRE(counts.has_value());
    return counts->size();
  };
  CHECK(counted_vips() == 0);
  net.client.run([&] {
    for (const auto& [vip, backend] : vips) {
      const auto ask = vip.protocol == Protocol::tcp ? ask_tcp : ask_udp;
      REQUIRE(eventually([&, to = vip.endpoint] {
        return !ask(to, std::chrono::seconds{5}).starts_with("error");
      }));
    }
  });
  CHECK(counted_vips() == vips.size());
  net.node.shell(
      "for f in ip ip6; do for p in tcp udp; do nft flush set $f muster used_$p; done; done");
  CHECK(counted_vips() == vips.size());

  driver = net.node.run(open_test_driver);  // a restart
  SUBCASE("after a read of the state") {
    read_and_adopt(*driver);
  }
  SUBCASE("without one") {}
  CHECK(counted_vips() == vips.size());
  CHECK(counted_vips() == vips.size());
}

TEST_CASE("conntrack is listed only for UDP VIPs that may have flows") {
  MUSTER_NEEDS_NETNS();
  MUSTER_EXCEPT_IPTABLES("requires driver nft");
  const Topology net;
  const Endpoint backend = at("10.2.0.1:53");
  const auto server = net.serve("10.2.0.1:53");
  const Vip vip = udp("11.0.9.1:53");
  const auto driver = net.node.run(open_test_driver);
  REQUIRE(driver->apply(small_table({{vip, backend}})).has_value());
  const auto flush = [&](std::set<Endpoint> kept, bool has_new_vips = false) {
    return driver->flush_udp(StaleJudge{{{vip, std::move(kept)}}, {}, has_new_vips}).value();
  };
  const auto start_flow = [&] {
    net.client.run(
        [&] { REQUIRE(ask_udp(vip.endpoint, std::chrono::seconds{20}) == "10.2.0.1:53"); });
  };
  const auto expire = [&] { net.node.shell("nft flush set ip muster used_udp"); };
  REQUIRE(flush({}) == 0);
  start_flow();
  SUBCASE("a flow that began after the last listing") {
    CHECK(flush({}) == 1);
  }
  SUBCASE("a flow that outlives its entry in used_udp") {
    CHECK(flush({backend}) == 0);
    expire();
    CHECK(flush({}) == 1);
  }
  SUBCASE("a VIP without known flows is skipped, unless it is new") {
    expire();
    CHECK(flush({}) == 0);
    CHECK(flush({}, true) == 1);
  }
}

/// Gives this process's netlink subscriptions the smallest receive buffer.
void shrink_notification_buffers() {
  for (int fd = 0; fd < 1024; ++fd) {
    sockaddr_nl address{};
    socklen_t size = sizeof address;
    if (::getsockname(fd, reinterpret_cast<sockaddr*>(&address), &size) != 0) continue;
    if (address.nl_family != AF_NETLINK || address.nl_groups == 0) continue;
    const int bytes = 1;
    REQUIRE(::setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &bytes, sizeof bytes) == 0);
  }
}

TEST_CASE("only a change to muster's table, or a lost notification, requires another read") {
  MUSTER_NEEDS_NETNS();
  MUSTER_EXCEPT_IPTABLES("requires driver nft");
  const Netns netns;
  const auto driver = netns.run(open_test_driver);
  REQUIRE(driver->apply(small_table({})).has_value());
  const auto is_untouched_after = [&](const std::string& command) {
    while (driver->drain_monitor().firewall) continue;
    read_and_adopt(*driver);
    netns.shell(command);
    driver->drain_monitor();
    return driver->untouched();
  };
  CHECK_FALSE(is_untouched_after("true"));  // the first read is a single dump
  CHECK(is_untouched_after("nft 'table ip other { set s { type inet_service; }; }'"));
  CHECK_FALSE(is_untouched_after("nft delete element ip muster vips_tcp '{ 11.0.0.1 . 80 }'"));

  // The overflow discards the last notification, which is the only one about muster's table.
  shrink_notification_buffers();
  CHECK_FALSE(is_untouched_after(
      "nft add element ip other s \"{ $(seq -s, 1000) }\"; nft flush map ip muster slots_tcp"));
}

TEST_CASE("a lost notification counts as a foreign change only if muster's table differs") {
  MUSTER_NEEDS_NETNS();
  MUSTER_EXCEPT_IPTABLES("requires nf_tables");
  Topology net;
  Node node{net.node};
  node.add(task("web", {literal("11.0.0.1", 80)}, {"10.2.0.1:8080"}));
  shrink_notification_buffers();
  const auto has_count_after = [&](double count, const std::string& command) {
    // The control thread runs the commands, so it cannot read their notifications in time.
    const TimePoint changed_at = node.call([&](Balancer&) {
      net.node.shell(
          "nft \"table ip other { set s { type inet_service; elements = { $(seq -s, 1000) }; }; "
          "}\"; nft delete table ip other; " +
          command);
      return TimePoint{Clock::now()};
    });
    CHECK(eventually([&] { return node.status().last_reconcile > changed_at; }, kHangLimit));
    return node.wait_for_metric("muster_lb_foreign_changes_total", count);
  };
  const std::string table = on_ipvs() ? "ip muster_ipvs" : "ip muster";
  CHECK(has_count_after(0, "true"));
  CHECK(has_count_after(1, "nft flush chain " + table + (on_ipvs() ? " unserved" : " services")));
  CHECK(has_count_after(2, "nft add element " + table + " hairpin '{ 10.3.3.3 . 10.3.3.3 }'"));
  CHECK(has_count_after(3, "nft delete element " + table + " vips_tcp '{ 11.0.0.1 . 80 }'"));
}

TEST_CASE("transactions on other tables during a large commit are no foreign change") {
  MUSTER_NEEDS_NETNS();
  MUSTER_EXCEPT_IPVS("these VIPs need no large nftables commit");
  Topology net;
  Node node{net.node};
  std::vector<VipLabel> vips;
  for (std::uint64_t port = 1; port <= 300; ++port) vips.push_back(literal("11.0.0.1", port));
  const Task large = task("web", vips, {"10.2.0.1:8080"});
  const std::jthread other_program{[&net](const std::stop_token& stop) {
    while (!stop.stop_requested())
      net.node.shell("nft add table ip other; nft delete table ip other");
  }};
  const auto causes_comparison = [&, before = node.metric("muster_lb_reconciles_total")] {
    node.add(large);
    node.remove(large);
    return node.metric("muster_lb_reconciles_total") > before;
  };
  CHECK(eventually(causes_comparison, kHangLimit));
  CHECK(node.metric("muster_lb_foreign_changes_total") == 0);
}

}  // namespace
}  // namespace muster::lb
