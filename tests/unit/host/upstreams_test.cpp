#include "host/upstreams.hpp"

#include <filesystem>
#include <fstream>
#include <string>
#include <unistd.h>
#include <vector>

#include <doctest/doctest.h>

#include "tests/support/source_dir.hpp"

namespace muster::host {
namespace {

namespace fs = std::filesystem;

TEST_CASE("upstreams by default: never muster itself, nor systemd-resolved, which may ask muster") {
  struct Row {
    std::string what;
    std::string resolv_conf;
    std::string behind;  // what systemd-resolved asks; empty: there is no such file
    std::string expected;
    bool problem = false;
  };
  const std::string resolved = "nameserver 127.0.0.53\n";
  const std::vector<Row> rows{
      {"nothing at all", "", "", "", true},
      {"muster alone", "nameserver 127.0.0.1\n", "", "", true},
      {"plain", "nameserver 10.0.0.2\nnameserver 10.0.0.3\n", "", "10.0.0.2:53 10.0.0.3:53 "},
      {"a router's, as IPv6 brings it", "nameserver fe80::1%eth0\n", "", "[fe80::1%eth0]:53 "},
      {"muster first", "nameserver 127.0.0.1\nnameserver 10.0.0.2\n", "", "10.0.0.2:53 "},
      {"systemd-resolved", resolved, "nameserver 127.0.0.1\nnameserver 10.0.0.2\n", "10.0.0.2:53 "},
      {"both of its addresses and muster",
       resolved + "nameserver 127.0.0.54\nnameserver 127.0.0.1\n", "nameserver 10.0.0.2\n",
       "10.0.0.2:53 "},
      {"systemd-resolved beside another", resolved + "nameserver 10.0.0.3\n",
       "nameserver 10.0.0.2\n", "10.0.0.3:53 "},
      {"systemd-resolved, with muster alone behind it", resolved, "nameserver 127.0.0.1\n", "",
       true},
      {"systemd-resolved, with nobody behind it yet", resolved, "# No DNS servers known.\n", "",
       true},
      {"systemd-resolved of a node that a container does not see", resolved, "", "127.0.0.53:53 "},
  };
  const std::vector<Endpoint> own{*Endpoint::parse("127.0.0.1:53")};
  for (const Row& row : rows) {
    CAPTURE(row.what);
    const fs::path root = fs::path{muster::testing::source_dir()} /
                          ("build/upstreams-test." + std::to_string(::getpid()));
    fs::create_directories(root / "etc");
    fs::create_directories(root / "run/systemd/resolve");
    std::ofstream{root / "etc/resolv.conf"} << row.resolv_conf;
    if (!row.behind.empty()) {
      std::ofstream{root / "run/systemd/resolve/resolv.conf"} << row.behind;
    }
    const SystemUpstreams found = system_upstreams(own, root);
    std::string servers;
    for (const dns::Upstream& at : found.servers) servers += to_string(at) + ' ';
    CHECK(servers == row.expected);
    CHECK(found.problem.empty() != row.problem);
    fs::remove_all(root);
  }
}

}  // namespace
}  // namespace muster::host
