#include "daemon/lifecycle/address_policy.hpp"

#include <chrono>
#include <optional>

#include <doctest/doctest.h>

namespace muster::daemon {
namespace {

using Detected = AddressPolicy::Detected;

constexpr std::uint32_t kEth0 = 2;
constexpr std::uint32_t kEth1 = 3;

Detected routed(const char* address, std::uint32_t interface = kEth0) {
  return {*IpAddress::parse(address), interface, true};
}

Detected by_default_route(const char* address, std::uint32_t interface) {
  return {*IpAddress::parse(address), interface, false};
}

/// Drives the policy as the daemon does.
struct WatchedNode {
  /// Returns the seconds until the node moves, or nothing if it stays for `seconds`.
  std::optional<int> run(int seconds, const std::optional<Detected>& detected) {
    for (int elapsed = 0; elapsed < seconds; ++elapsed) {
      now += std::chrono::seconds{1};
      if (!policy.needs_detection(current, now)) continue;
      if (!policy.should_move(current, detected, now) || !detected) continue;
      policy.record_restart(now);
      current = {detected->address, detected->interface};
      return elapsed;
    }
    return std::nullopt;
  }

  AddressPolicy policy;
  AddressPolicy::Current current;
  TimePoint now{std::chrono::hours{1}};
};

WatchedNode settled_node() {
  WatchedNode node;
  node.current = {IpAddress::parse("10.0.0.5"), kEth0};
  REQUIRE_FALSE(node.run(60, routed("10.0.0.5")));
  return node;
}

TEST_CASE("address policy: the first address and a replacement are followed promptly") {
  WatchedNode node;
  CHECK_FALSE(node.run(60, std::nullopt));
  CHECK(node.run(60, by_default_route("10.0.0.5", kEth0)) == 1);
  CHECK_FALSE(node.run(60, routed("10.0.0.5")));
  node.current.interface.reset();
  CHECK(node.run(60, routed("10.0.0.6")) == 1);
}

TEST_CASE("address policy: a brief gap causes no move to a fallback address, but a long one does") {
  for (const Detected& fallback :
       {routed("192.168.0.5", kEth1), routed("fd00::5"), routed("169.254.7.7")}) {
    CAPTURE(fallback.address.to_string());
    WatchedNode node = settled_node();
    for (int gap = 0; gap < 3; ++gap) {
      node.current.interface.reset();
      CHECK_FALSE(node.run(15, fallback));
      node.current.interface = kEth0;
      CHECK_FALSE(node.run(2, routed("10.0.0.5")));
    }
    node.current.interface.reset();
    CHECK(node.run(60, fallback) == 20);
  }
}

TEST_CASE("address policy: an assigned address yields only to a target's route, without peers") {
  WatchedNode node = settled_node();
  CHECK_FALSE(node.run(600, by_default_route("192.168.0.5", kEth1)));
  node.current.has_peers = true;
  CHECK_FALSE(node.run(600, routed("192.168.0.5", kEth1)));
  node.current.has_peers = false;
  CHECK(node.run(600, routed("192.168.0.5", kEth1)) == 20);
}

TEST_CASE("address policy: an address from the default route is corrected promptly") {
  WatchedNode node;
  node.current = {IpAddress::parse("192.168.0.5"), kEth1};
  CHECK(node.run(60, routed("10.0.0.5")) == 1);
}

TEST_CASE("address policy: an oscillating address cannot cause a restart loop") {
  WatchedNode node = settled_node();
  std::optional<int> interval;
  for (int move = 0; move < 12; ++move) {
    node.current.interface.reset();
    interval = node.run(600, routed(move % 2 == 0 ? "10.0.0.6" : "10.0.0.5"));
  }
  CHECK(interval >= 299);
  CHECK_FALSE(node.run(601, routed("10.0.0.5")));
  for (const char* const address : {"10.0.0.6", "10.0.0.7"}) {
    node.current.interface.reset();
    CHECK(node.run(60, routed(address)) == 1);
  }
}

}  // namespace
}  // namespace muster::daemon
