#include <cstddef>
#include <string>

#include <doctest/doctest.h>

#include "tests/scenarios/lb_namespace_size_fixture.hpp"

/// Container namespaces with large tables, and many namespaces. `bench/run namespaces` measures
/// their cost.
namespace muster::lb {
namespace {

// Sanitizers make programming many times slower.
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
constexpr int kLargeTable = 200;
constexpr std::size_t kManyNamespaces = 10;
#else
constexpr int kLargeTable = 10'000;
constexpr std::size_t kManyNamespaces = 50;
#endif

TEST_CASE("new namespaces receive a table of ten thousand VIPs") {
  MUSTER_NEEDS_NETNS();
  MUSTER_ATTACH(Bypass{}, Netns{});  // skips without macvlan
  LargeNode large{kLargeTable, 2};
  large.register_containers(2);
  large.wait_until_programmed();
  CHECK(tcp_from(large.containers[0], "11.1.0.1:80").starts_with("10.2.0."));
  for (const Netns& container : large.containers) {
    container.run([] {
      const auto driver = open_table_reader();
      CHECK(driver->read_counts().has_value());
      const auto state = driver->read();
      REQUIRE(state.has_value());
      CHECK(state->vips.size() == kLargeTable);
    });
  }
  CHECK(large.node.status().healthy);
}

TEST_CASE("fifty namespaces follow a burst of changes") {
  MUSTER_NEEDS_NETNS();
  MUSTER_ATTACH(Bypass{}, Netns{});  // skips without macvlan
  constexpr int kVips = 50;
  LargeNode large{kVips, kManyNamespaces};
  large.register_containers(kManyNamespaces);
  large.wait_until_programmed();
  for (int vip = 0; vip < kVips; ++vip) {
    const Task transient = LargeNode::numbered_task(vip, 4);  // 10.2.0.5
    large.node.add(transient);
    large.node.remove(transient);
  }
  large.node.add(LargeNode::numbered_task(0, 5));  // 10.2.0.6
  for (const Netns& container : large.containers) {
    const auto is_current = [&] {
      const std::string slots = container.shell("nft list map ip muster slots_tcp");
      return slots.contains("10.2.0.6") && !slots.contains("10.2.0.5");
    };
    REQUIRE(eventually(is_current, kHangLimit));
  }
  CHECK(large.node.status().healthy);
}

}  // namespace
}  // namespace muster::lb
