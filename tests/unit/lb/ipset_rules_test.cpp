#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <map>
#include <string>
#include <thread>
#include <utility>

#include <doctest/doctest.h>

#include "lb/io/ipset/rules.hpp"
#include "lb/io/ipset/sets.hpp"
#include "tests/support/ipset_helper.hpp"
#include "tests/support/netns.hpp"
#include "tests/support/skip.hpp"

namespace muster::lb::ipset {
namespace {

using std::chrono::milliseconds;
using testing::Netns;

/// Returns the number of rules that reference each of muster's sets.
std::map<std::string, std::uint32_t> set_references() {
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  REQUIRE(socket.has_value());
  std::map<std::string, std::uint32_t> all;
  for (const auto& [name, set] : headers(*socket).value()) all.emplace(name, set.references);
  return all;
}

/// Returns why ipset and iptables are unusable here, or an empty string if they work. Does not use
/// muster-ipset, so that a broken helper fails the tests instead of skipping them.
std::string ipset_missing() {
  return Netns{}.shell(
      "{ ipset create probe hash:ip,port && ipset create probe6 hash:ip,port family inet6 && "
      "ipset create triples hash:ip,port,ip && "
      "iptables -w -A INPUT -m set --match-set probe dst,dst -j REJECT && "
      "ip6tables -w -A INPUT -m set --match-set probe6 dst,dst -j REJECT && "
      "iptables -w -t nat -A POSTROUTING -j MASQUERADE && "
      "ip6tables -w -t nat -A POSTROUTING -j MASQUERADE; "
      "} 2>&1 | grep -v '^#' || true");
}

/// Deletes the rules in several ways and checks that they are restored each time. Returns the
/// longest time to restore them. Uses a build of muster-ipset that needs no IPVS (tests/lb.cmake).
milliseconds check_rules_are_restored() {
  ::setenv("MUSTER_IPSET", MUSTER_IPSET_WITHOUT_IPVS, 1);
  const Netns netns;
  milliseconds longest{0};
  netns.run([&] {
    Rules rules{
        testing::ipset_helper(), {*Prefix::parse("11.0.0.0/8"), *Prefix::parse("fd01:c::/64")}, {}};
    REQUIRE_MESSAGE(rules.install(true).has_value(), rules.problem());
    REQUIRE(rules.install(false).has_value());
    const auto expected = set_references();
    REQUIRE(expected.at("muster-addresses") == 4);
    rules.watch([] {});
    int damaged = 0;
    for (const std::string program : {"iptables", "ip6tables"}) {
      for (const std::string damage : {" -F", " -t nat -F", " -t nat -D POSTROUTING 1"}) {
        CAPTURE(program + damage);
        // Use the iptables variant that contains muster's rules.
        netns.shell("p=" + program + "; $p -S | grep -q MUSTER || p=$p-legacy; $p" + damage);
        const auto began = std::chrono::steady_clock::now();
        const auto elapsed = [began] {
          return std::chrono::duration_cast<milliseconds>(std::chrono::steady_clock::now() - began);
        };
        if (set_references() != expected) ++damaged;
        while (set_references() != expected) {
          REQUIRE(elapsed() < std::chrono::seconds{30});
          std::this_thread::sleep_for(milliseconds{5});
        }
        longest = std::max(longest, elapsed());
      }
    }
    // On a busy machine, a repair can finish before this thread sees the damage.
    CHECK(damaged > 0);
  });
  ::unsetenv("MUSTER_IPSET");
  return longest;
}

TEST_CASE("iptables rules for IPVS are restored after a flush") {
  MUSTER_NEEDS_NETNS();
  if (const std::string missing = ipset_missing(); !missing.empty()) {
    testing::skip("requires ipset and iptables: " + missing);
    return;
  }
  check_rules_are_restored();
}

TEST_CASE("flushed iptables rules for IPVS are restored within 2 s") {
  MUSTER_NEEDS_NETNS();
  if (const std::string missing = ipset_missing(); !missing.empty()) {
    testing::skip("requires ipset and iptables: " + missing);
    return;
  }
  CHECK(check_rules_are_restored() < std::chrono::seconds{2});
}

}  // namespace
}  // namespace muster::lb::ipset
