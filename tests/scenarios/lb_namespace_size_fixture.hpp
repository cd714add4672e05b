#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "tests/scenarios/lb_namespace_fixture.hpp"

namespace muster::lb {

/// A node with many VIPs, and container namespaces that are not registered yet. Only the first
/// container has a link to the backends.
struct LargeNode {
  static constexpr int kBackends = 4;

  /// Returns the task for one backend of one VIP. The first VIP is 11.1.0.1:80.
  static Task numbered_task(int vip, int backend) {
    return task(
        std::to_string(vip) + "." + std::to_string(backend),
        {literal("11.1." + std::to_string(vip / 250) + "." + std::to_string(vip % 250 + 1), 80)},
        {"10.2.0." + std::to_string(backend + 1) + ":8080"});
  }

  LargeNode(int vips, std::size_t namespaces)
      : containers(namespaces), node{net.node, folder.options()} {
    REQUIRE(net.attach(containers.at(0)) == "");
    for (std::size_t i = 1; i < namespaces; ++i) {
      containers[i].shell("ip addr add 10.9.0.1/32 dev lo");
    }
    std::vector<Change<Task>> tasks;
    for (int backend = 0; backend < kBackends; ++backend) {
      servers.push_back(net.serve("10.2.0." + std::to_string(backend + 1) + ":8080"));
      for (int vip = 0; vip < vips; ++vip) tasks.push_back(added(numbered_task(vip, backend)));
    }
    node.apply(Node::delta_of(std::move(tasks)));
    REQUIRE(node.status().applied_vips == static_cast<std::size_t>(vips));
  }

  /// Registers the containers up to `count`, without waiting for them.
  void register_containers(std::size_t count) {
    for (; registered < count; ++registered) {
      folder.name("c" + std::to_string(registered), containers.at(registered).path());
    }
  }

  /// Waits until every registered container has its route, which follows its table.
  void wait_until_programmed() {
    REQUIRE(eventually([&] { return served(node) == registered; }, kHangLimit));
    for (std::size_t i = 0; i < registered; ++i) {
      const auto has_route = [&] {
        return !containers[i].shell("ip route show proto 109").empty();
      };
      REQUIRE(eventually(has_route, kHangLimit));
    }
  }

  Bypass net;
  Folder folder;
  std::vector<Netns> containers;
  std::vector<std::unique_ptr<NameServer>> servers;
  std::size_t registered = 0;
  Node node;
};

/// Opens the nft driver to read the table in the calling thread's namespace.
inline std::unique_ptr<TestDriver> open_table_reader() {
  DriverConfig config{.range_v4 = Prefix::parse("11.0.0.0/8"),
                      .range_v6 = Prefix::parse("fd01:c::/64")};
  config.check_only = true;
  auto driver = new_driver("nft");
  REQUIRE(driver->open(config).has_value());
  return driver;
}

}  // namespace muster::lb
