// The directory walk and the conntrack timeouts that the service map depends on.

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

TEST_CASE("removing a directory during the walk does not hide the others") {
  const testing::TestFolder directory;
  for (const char* name : {"a/1", "b/1", "c/1", "d/1"}) {
    fs::create_directories(directory.path() / name);
  }
  std::set<std::string> seen;
  std::string removed;
  for_each_directory(directory.path().string(), [&](const std::string& path) {
    const std::string name = fs::relative(path, directory.path()).string();
    if (removed.empty() && name != ".") fs::remove_all(directory.path() / (removed = name));
    seen.insert(name);
    return true;
  });
  CHECK(seen.size() == 8);  // all but the removed directory's child
  CHECK_FALSE(seen.contains(removed + "/1"));

  std::size_t count = 0;
  for_each_directory(directory.path().string(), [&](const std::string&) { return ++count < 3; });
  CHECK(count == 3);
}

TEST_CASE("the UDP retention time comes from muster's timeout policy, or else from the host") {
  MUSTER_NEEDS_NETNS();
  const testing::Netns netns;
  std::ifstream file{"/proc/sys/net/netfilter/nf_conntrack_udp_timeout"};
  double host_timeout = 0;
  if (!(file >> host_timeout)) {
    testing::skip("this kernel has no conntrack sysctl settings");
    return;
  }
  const auto retention = [&netns] {
    return netns.run([] {
      auto socket = netlink::Socket::open(NETLINK_NETFILTER);
      REQUIRE(socket.has_value());
      return udp_retention_seconds(*socket);
    });
  };
  CHECK(retention() == host_timeout);
  netns.shell(
      "nft 'table ip muster { ct timeout timeouts_udp { protocol udp; l3proto ip; "
      "policy = { unreplied : 77, replied : 300 }; }; }'");
  CHECK(retention() == 77);
}

}  // namespace
}  // namespace muster::lb
