// What the reading of calls asks the kernel for beside connections.

#include <filesystem>
#include <fstream>
#include <set>
#include <string>

#include <doctest/doctest.h>
#include <linux/netlink.h>

#include "lb/io/calls/flow_reader.hpp"
#include "lb/io/calls/owners.hpp"
#include "tests/support/netns.hpp"
#include "tests/support/skip.hpp"
#include "tests/support/test_folder.hpp"

namespace muster::lb {
namespace {

namespace fs = std::filesystem;

TEST_CASE("a folder that vanishes while all are looked at hides no other one") {
  const testing::TestFolder folder;
  for (const char* name : {"a/1", "b/1", "c/1", "d/1"}) {
    fs::create_directories(folder.path() / name);
  }
  std::set<std::string> seen;
  std::string gone;
  each_folder(folder.path().string(), [&](const std::string& path) {
    const std::string name = fs::relative(path, folder.path()).string();
    if (gone.empty() && name != ".") fs::remove_all(folder.path() / (gone = name));
    seen.insert(name);
    return true;
  });
  CHECK(seen.size() == 8);  // the root, and all but what was in the one that went
  CHECK_FALSE(seen.contains(gone + "/1"));

  std::size_t count = 0;
  each_folder(folder.path().string(), [&](const std::string&) { return ++count < 3; });
  CHECK(count == 3);
}

TEST_CASE("udp flows are remembered for as long as the balancer says, or else the node") {
  MUSTER_NEEDS_NETNS();
  const testing::Netns netns;
  std::ifstream file{"/proc/sys/net/netfilter/nf_conntrack_udp_timeout"};
  double own = 0;
  if (!(file >> own)) {
    testing::skip("this kernel has no conntrack sysctl settings");
    return;
  }
  const auto kept = [&netns] {
    return netns.run([] {
      auto socket = netlink::Socket::open(NETLINK_NETFILTER);
      REQUIRE(socket.has_value());
      return udp_kept_seconds(*socket);
    });
  };
  CHECK(kept() == own);
  netns.shell(
      "nft 'table ip muster { ct timeout timeouts_udp { protocol udp; l3proto ip; "
      "policy = { unreplied : 77, replied : 300 }; }; }'");
  CHECK(kept() == 77);
}

}  // namespace
}  // namespace muster::lb
