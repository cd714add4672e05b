#include <algorithm>
#include <ctime>
#include <limits>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "lb/io/nft/slot_reader.hpp"
#include "tests/scenarios/lb_fixture.hpp"

// Slot maps that are too large to dump, which the nft driver reads by key.
namespace muster::lb {
namespace {

std::unique_ptr<Driver> open_nft_driver() {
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

AppliedTable read_and_adopt(Driver& driver) {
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
      const auto driver = open_nft_driver();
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
  CHECK(large_counts / small_counts < 16);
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
  const auto driver = netns.run(open_nft_driver);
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
  const auto other = netns.run(open_nft_driver);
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
      const auto killed = open_nft_driver();
      Transaction transaction{.reset = true, .commands = large_table()};
      for (const Vip& vip : {shrunk, deleted}) append_vip(transaction.commands, vip, 3);
      REQUIRE(killed->apply(transaction).has_value());
      const Transaction flip{
          .commands = {ReplaceSelector{shrunk, {Policy::random, 2}}, DropSelector{deleted}}};
      REQUIRE(killed->apply(flip).has_value());
    }
    const auto driver = open_nft_driver();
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
  const auto driver = net.node.run(open_nft_driver);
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

}  // namespace
}  // namespace muster::lb
