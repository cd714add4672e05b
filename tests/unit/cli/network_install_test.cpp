#include "cli/setup/network_install.hpp"

#include <filesystem>

#include <doctest/doctest.h>

#include "cli/commands.hpp"
#include "host/system_files.hpp"
#include "tests/support/test_folder.hpp"
#include "tests/support/write_file.hpp"

namespace muster::cli {
namespace {

namespace fs = std::filesystem;

TEST_CASE(
    "network install: a file for each network, forwarding, and nothing of it left after remove") {
  const testing::TestFolder folder;
  const fs::path& root = folder.path();
  const fs::path settings = root / "etc/sysctl.d/60-muster-network.conf";
  const fs::path forward = root / "proc/sys/net/ipv4/ip_forward";
  const fs::path router = root / "proc/sys/net/ipv6/conf/eth0.5/accept_ra";
  const fs::path container = root / "sys/class/net/mu09000502";
  testing::write_file(forward, "0\n");
  testing::write_file(router, "1\n");
  testing::write_file(root / "proc/sys/net/ipv6/conf/eth1/accept_ra", "0\n");
  testing::write_file(root / "proc/sys/net/ipv6/conf/all/forwarding", "0\n");
  testing::write_file(root / "etc/muster/cni/other.json", "{\"type\": \"ipvlan\"}\n");

  NetworkOptions options{.names = {}, .root = root};
  CHECK(network_install(options).status == kUsage);
  CHECK_FALSE(fs::exists(settings));

  options.names = {"dcos", "blue"};
  CHECK(network_install(options).status == kGood);
  CHECK_FALSE(network_install(options).changed);
  CHECK(host::read_or_empty(root / "etc/muster/cni/dcos.json") ==
        "{\"name\": \"dcos\", \"type\": \"muster-cni\"}\n");
  CHECK(host::read_or_empty(forward) == "1\n");
  CHECK(host::read_or_empty(router) == "1\n");

  options.names = {"dcos"};
  options.v6 = true;
  options.state = "/srv/muster";
  CHECK(network_install(options).status == kGood);
  CHECK_FALSE(fs::exists(root / "etc/muster/cni/blue.json"));
  CHECK(host::read_or_empty(root / "etc/muster/cni/dcos.json") ==
        "{\"name\": \"dcos\", \"type\": \"muster-cni\", \"folder\": \"/srv/muster/network\"}\n");
  CHECK(host::read_or_empty(router) == "2\n");
  CHECK(host::read_or_empty(root / "proc/sys/net/ipv6/conf/eth1/accept_ra") == "0\n");
  CHECK(host::read_or_empty(settings) ==
        "# Written by `muster network install`; `muster network remove` removes it.\n"
        "net.ipv4.ip_forward = 1\n-net/ipv6/conf/eth0.5/accept_ra = 2\n"
        "net.ipv6.conf.all.forwarding = 1\n");

  testing::write_file(container, "");
  CHECK(network_remove(options).status == kGood);
  CHECK(network_remove(options).status == kGood);
  CHECK_FALSE(fs::exists(settings));
  CHECK_FALSE(fs::exists(root / "etc/muster/cni/dcos.json"));
  CHECK(fs::exists(root / "etc/muster/cni/other.json"));
}

TEST_CASE("network install: files that an operator wrote or edited are preserved") {
  const testing::TestFolder folder;
  const fs::path directory = folder.path() / "etc/muster/cni";
  testing::write_file(folder.path() / "proc/sys/net/ipv4/ip_forward", "1\n");
  const std::string list = R"({"name": "dcos", "plugins": [{"type": "muster-cni"}]})";
  const std::string edited = R"({"name": "dcos", "type": "muster-cni", "dns": {"search": ["a"]}})";
  testing::write_file(directory / "87-dcos.conflist", list);
  testing::write_file(directory / "dcos.json", edited);
  NetworkOptions options{.names = {"dcos"}, .root = folder.path()};
  CHECK(network_install(options).status == kGood);
  CHECK(host::read_or_empty(directory / "dcos.json") == edited);

  options.state = "/srv/muster";
  CHECK(network_install(options).status == kGood);
  CHECK(network_remove(options).status == kGood);
  CHECK(host::read_or_empty(directory / "87-dcos.conflist") == list);
  CHECK(host::read_or_empty(directory / "dcos.json") ==
        R"({"name":"dcos","type":"muster-cni","dns":{"search":["a"]},)"
        R"("folder":"/srv/muster/network"})"
        "\n");

  const std::string foreign = R"({"name": "dcos", "type": "bridge"})";
  testing::write_file(directory / "dcos.json", foreign);
  CHECK(network_install(options).status == kFailed);
  CHECK(host::read_or_empty(directory / "dcos.json") == foreign);
}

}  // namespace
}  // namespace muster::cli
