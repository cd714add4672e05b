#include "cli/setup/network_docker.hpp"

#include <filesystem>

#include <doctest/doctest.h>

#include "cli/commands.hpp"
#include "tests/support/test_folder.hpp"
#include "tests/support/write_file.hpp"

namespace muster::cli {
namespace {

namespace fs = std::filesystem;

network::NodeNetwork dcos() {
  return {.name = "dcos",
          .cluster = *Prefix::parse("9.0.0.0/8"),
          .cluster6 = {},
          .subnets = {*Prefix::parse("9.0.5.0/24"), *Prefix::parse("9.128.0.0/24")},
          .subnet6 = {},
          .docker = true,
          .mtu = 1450,
          .name_server = {}};
}

TEST_CASE("network docker: the command gives Docker its half, and leaves masquerading to muster") {
  network::NodeNetwork network = dcos();
  const std::string command =
      "docker network create --driver bridge --subnet 9.0.5.128/25"
      " --opt com.docker.network.bridge.name=d-dcos"
      " --opt com.docker.network.bridge.enable_ip_masquerade=false"
      " --opt com.docker.network.driver.mtu=1450";
  CHECK(docker_command(network, 0) == command + " dcos");
  CHECK(docker_command(network, 20) == command + " dcos");
  CHECK(docker_command(network, 28) ==
        command + " --opt com.docker.network.bridge.gateway_mode_ipv4=nat-unprotected dcos");
  network.subnet6 = Prefix::parse("fd01:b:0:0:5::/80");
  CHECK(docker_command(network, 20).contains("--ipv6 --subnet fd01:b::5:0:900:580/121"));
}

TEST_CASE("network docker: fails unless Docker's address range is available") {
  const testing::TestFolder folder;
  const NetworkOptions options{.names = {}, .root = folder.path()};
  const fs::path state = folder.path() / "var/lib/muster/network";
  const auto tell = [&](const network::NodeNetwork& network) {
    testing::write_file(state / network::kNodeFile,
                        encode(network::NodeFile{.networks = {network}}));
  };
  CHECK(network_docker(options, "dcos") == kFailed);
  tell(dcos());
  CHECK(network_docker(options, "blue") == kUsage);
  CHECK(network_docker(options, "dcos") == kGood);

  network::NodeNetwork other = dcos();
  other.docker = false;
  tell(other);
  CHECK(network_docker(options, "dcos") == kFailed);
  other = dcos();
  other.subnets.clear();
  tell(other);
  CHECK(network_docker(options, "dcos") == kFailed);

  // Existing containers: one has exited, one is in the other half, and one is in Docker's half.
  tell(dcos());
  const auto start = [&](const char* interface, const char* address, bool runs) {
    testing::write_file(
        state / "containers" / interface,
        std::string{R"({"version":1,"network":"dcos","container":"c","interface":)"} +
            R"("eth0","since":1,"address":")" + address + "\"}");
    if (runs) testing::write_file(folder.path() / "sys/class/net" / interface, "");
  };
  start("mu09000581", "9.0.5.129", false);
  start("mu09000505", "9.0.5.5", true);
  CHECK(network_docker(options, "dcos") == kGood);
  start("mu09000582", "9.0.5.130", true);
  CHECK(network_docker(options, "dcos") == kFailed);
}

}  // namespace
}  // namespace muster::cli
