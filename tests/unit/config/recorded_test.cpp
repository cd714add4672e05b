// Tests the files, peers and listeners that the readers record, and the checks that use them.

#include <string>

#include <doctest/doctest.h>

#include "base/text.hpp"
#include "config/config.hpp"
#include "config/own_address.hpp"
#include "config/startup.hpp"
#include "tests/support/netns.hpp"

namespace muster::config {
namespace {

Config parse_with_master(const std::string& text) {
  return parse_config("mesos.masters = \"http://10.0.0.1:5050\"\n" + text, "/etc/m.toml");
}

std::string peers_of(const Config& config) {
  return join(config.peers, " ", [](const Peer& peer) {
    return peer.key + '=' + peer.host + ':' + std::to_string(peer.port.number());
  });
}

TEST_CASE("each configured file is recorded with its kind, and is not opened") {
  const Config config = parse_with_master(
      "mesos.token_file = \"token\"\ndns.upstream_ca_file = \"/ca\"\ngossip.key_file = \"/key\"\n");
  REQUIRE(config.files.size() == 3);
  CHECK(join(config.files, " ", &File::key) ==
        "mesos.token_file dns.upstream_ca_file gossip.key_file");
  CHECK(config.files[0].path == "/etc/token");
  CHECK(config.files[0].kind == File::Kind::secret);
  CHECK(config.files[1].kind == File::Kind::ca_bundle);
  CHECK(config.files[2].kind == File::Kind::secret);
  CHECK(config.mesos.access.bearer_token.empty());
}

TEST_CASE("each configured server is recorded as a peer") {
  const Config config = parse_with_master(R"(
mesos.source = "agent"
mesos.agent = "http://agent.example:5051"
marathon.urls = "https://marathon.example/api"
dns.upstreams = "10.0.0.2"
dns.zones = {corp = "10.0.0.3:54"}
gossip.join = ["fd00::1", "seed.example:7"]
network.adopt = "http://10.0.0.4:5050/overlay-master/state"
)");
  CHECK(peers_of(config) ==
        "mesos.masters=10.0.0.1:5050 mesos.agent=agent.example:5051 gossip.join=fd00::1:61420 "
        "gossip.join=seed.example:7 marathon.urls=marathon.example:443 "
        "network.adopt=10.0.0.4:5050 dns.upstreams=10.0.0.2:53 dns.zones=10.0.0.3:54");
}

TEST_CASE("only enabled features have listeners") {
  const auto keys_of = [](const std::string& text) {
    return join(parse_with_master(text).listeners, " ", &Listener::key);
  };
  CHECK(keys_of("") == "dns.listen metrics.listen");
  CHECK(keys_of("dns.enabled = false\ndns.http_listen = \"10.0.0.9\"\n") == "metrics.listen");
  CHECK(keys_of("[gossip]\n[edge]\ngroups = \"*\"\nhttps_port = 0\n") ==
        "dns.listen gossip.listen edge.http_port edge.health_port edge.app_id_port edge.ports "
        "metrics.listen");
}

TEST_CASE("the ingress leaves the ports of the daemon and of local servers free") {
  const Config config = parse_with_master(
      "node.address = \"10.0.0.1\"\nmarathon.urls = \"http://10.0.0.2:8080\"\n[gossip]\n"
      "[edge]\ngroups = \"*\"\n");
  CHECK(join(edge_options(config).settings.node_listeners, " ",
             [](const auto& listener) {
               return listener.address.to_string() + '/' + std::to_string(listener.ports.first);
             }) ==
        "127.0.0.1/53 0.0.0.0/61420 ::/61420 0.0.0.0/9090 127.0.0.1/61421 0.0.0.0/5050 ::/5050");
}

TEST_CASE("a reload updates the peers and files of reloadable keys only") {
  Config running = parse_with_master("dns.upstreams = \"10.0.0.2\"\n");
  running.node.found = IpAddress::parse("10.0.0.9");
  const Config next = parse_config(
      "mesos.masters = \"http://10.0.0.7:5050\"\ndns.upstreams = \"10.0.0.3\"\n"
      "dns.upstream_ca_file = \"ca\"\n",
      "/etc/m.toml");
  (void)apply_reloadable_keys(running, next);
  CHECK(peers_of(running) == "mesos.masters=10.0.0.1:5050 dns.upstreams=10.0.0.3:53");
  REQUIRE(running.files.size() == 1);
  CHECK(running.files[0].path == "/etc/ca");
  CHECK(running.node.found == IpAddress::parse("10.0.0.9"));
}

TEST_CASE("a reload that conflicts with a value in use changes nothing") {
  Config running = parse_with_master("");
  const Config next = parse_with_master(
      "lb.vip_range_v4 = \"12.0.0.0/8\"\nnetwork.a.subnet = \"11.0.0.0/8\"\nlog.level = "
      "\"debug\"\n");
  CHECK_THROWS_AS((void)apply_reloadable_keys(running, next), ConfigError);
  CHECK(running.networks.all.empty());
  CHECK(running.log.level == "info");
}

TEST_CASE("the default gossip port is checked for conflicts") {
  const std::string node = "node.address = \"10.0.0.9\"\ngossip.enabled = true\n";
  CHECK_THROWS_AS(parse_with_master(node + "metrics.listen = \"0.0.0.0:61420\"\n"), ConfigError);
  CHECK_THROWS_AS(parse_with_master(node + "dns.listen = \"10.0.0.9:61420\"\n"), ConfigError);
  CHECK_NOTHROW(parse_with_master(node + "metrics.listen = \"127.0.0.1:61420\"\n"));
  // HAProxy skips the gossip port in its range of service ports.
  CHECK_NOTHROW(parse_with_master(node + "edge = {groups = \"*\", ports = \"61400-61420\"}\n"));
}

TEST_CASE("the default gossip port is checked once the node's address is detected") {
  MUSTER_NEEDS_NETNS();
  const testing::Netns machine;
  machine.shell(
      "ip link add eth0 type bridge && ip addr add 10.0.0.9/24 dev eth0 && ip link set eth0 up");
  const Config config = parse_with_master("metrics.listen = \"0.0.0.0:61420\"\n[gossip]\n");
  const std::string error = machine.run([&]() -> std::string {
    try {
      (void)with_own_address(config);
    } catch (const ConfigError& thrown) {
      return thrown.what();
    }
    return "(accepted)";
  });
  CHECK(error.starts_with("/etc/m.toml: gossip.listen: "));
}

TEST_CASE("gossip seeds are ignored while gossip is disabled") {
  const std::string seeds = "gossip.join = [\"9.0.0.1\", \"master.mesos\"]\n";
  const std::string network = "network.a.subnet = \"9.0.0.0/8\"\n";
  CHECK_THROWS_AS(parse_with_master(seeds + network), ConfigError);
  CHECK_NOTHROW(parse_with_master(seeds + network + "gossip.enabled = false\n"));
  CHECK(parse_with_master(seeds + "gossip.enabled = false\n").warnings.empty());
}

}  // namespace
}  // namespace muster::config
