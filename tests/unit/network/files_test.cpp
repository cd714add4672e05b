#include <set>
#include <string>

#include <doctest/doctest.h>

#include "base/rng.hpp"
#include "network/core/addresses.hpp"
#include "network/core/container_file.hpp"
#include "network/core/node_file.hpp"
#include "tests/support/golden.hpp"
#include "tests/support/seeds.hpp"

namespace muster::network {
namespace {

Prefix prefix(const char* text) {
  return *Prefix::parse(text);
}

/// A good file with one network, of which `members` are put in place of its own.
std::string with(const std::string& members) {
  std::string text =
      R"({"version":1,"networks":[{"name":"dcos","cluster":"9.0.0.0/8","subnets":["9.0.5.0/24"],)"
      R"("cluster6":"fd01:b::/64","subnet6":"fd01:b:0:0:5::/80","mtu":1450)";
  return text + (members.empty() ? "" : "," + members) + "}]}";  // of two the last counts
}

TEST_CASE("network files: what node.json says is read") {
  const auto file = decode_node_file(with(R"("docker":true,"name_server":"9.0.5.1","later":{})"));
  REQUIRE_MESSAGE(file.has_value(), file.error());
  const NodeNetwork* network = file->find("dcos");
  REQUIRE(network != nullptr);
  CHECK(network->cluster == prefix("9.0.0.0/8"));
  CHECK(network->subnets == std::vector{prefix("9.0.5.0/24")});
  CHECK(network->subnet6 == prefix("fd01:b:0:0:5::/80"));
  CHECK(network->docker);
  CHECK(network->mtu == 1450);
  CHECK(network->name_server == IpAddress::parse("9.0.5.1"));
  CHECK(file->find("dcos6") == nullptr);
  CHECK(decode_node_file(R"({"version":1})")->networks.empty());
}

TEST_CASE("network files: each fault of node.json is named") {
  std::string messages;
  const auto fault = [&messages](const std::string& text) {
    const auto file = decode_node_file(text);
    if (!file) messages += file.error() + '\n';
    return file ? std::string{"read"} : file.error();
  };
  CHECK(fault("").contains("JSON"));
  CHECK(fault("[]").contains("JSON"));
  CHECK(fault("{}").starts_with("version: "));
  CHECK(fault(R"({"version":2})").starts_with("version: "));
  CHECK(fault(R"({"version":1,"networks":{}})").starts_with("networks: "));
  CHECK(fault(R"({"version":1,"networks":[7]})").starts_with("networks[0]: "));
  struct Row {
    const char* members;
    const char* key;
  };
  for (const Row& row : {
           Row{R"("name":"")", "name"},
           Row{R"("name":"a/b")", "name"},
           Row{R"("cluster":"9.0.0.1/8")", "cluster"},
           Row{R"("cluster":null)", "cluster"},
           Row{R"("cluster":"fd01::/64")", "cluster"},
           Row{R"("cluster6":"9.0.0.0/8")", "cluster6"},
           Row{R"("subnets":["10.0.0.0/24"])", "subnets"},
           Row{R"("subnets":["9.0.5.0/30"])", "subnets"},
           Row{R"("subnets":[5])", "subnets"},
           Row{R"("subnet6":"fd01:b::/96")", "subnet6"},
           Row{R"("mtu":100)", "mtu"},
           Row{R"("mtu":"1500")", "mtu"},
           Row{R"("mtu":1000)", "mtu"},
           Row{R"("docker":1)", "docker"},
           Row{R"("name_server":"ns1")", "name_server"},
       }) {
    CAPTURE(row.members);
    CHECK(fault(with(row.members)).starts_with(std::string{"networks[0]."} + row.key + ": "));
  }
  const std::string overlap = fault(with(R"("subnets":["9.0.4.0/23","9.0.5.0/24"])"));
  CHECK(overlap.contains("9.0.4.0/23"));
  CHECK(overlap.contains("9.0.5.0/24"));
  muster::testing::check_golden("network-node-file-errors", messages);
}

TEST_CASE("network files: networks that share addresses are refused") {
  NodeFile file{{{.name = "blue",
                  .cluster = prefix("9.0.0.0/8"),
                  .cluster6 = {},
                  .subnets = {},
                  .subnet6 = {},
                  .mtu = 1450,
                  .name_server = {}}}};
  CHECK(validation_error(file).empty());
  file.networks.push_back(file.networks.front());
  file.networks[1].cluster = prefix("10.1.0.0/16");  // only the name conflicts
  CHECK(validation_error(file).contains("blue"));
  file.networks[1].name = "green";
  file.networks[1].cluster = prefix("9.1.0.0/16");
  CHECK(validation_error(file).contains("blue"));
  CHECK(validation_error(file).contains("green"));
  file.networks[1].cluster = prefix("10.1.0.0/16");
  CHECK(validation_error(file).empty());
  file.networks.resize(kMaxNetworks + 1, file.networks.front());
  CHECK(validation_error(file).starts_with("networks: "));
}

IpAddress any_v4(Rng& rng) {
  return v4_from_number(static_cast<std::uint32_t>(rng.next()));
}

NodeFile any_node_file(Rng& rng) {
  NodeFile file;
  for (std::uint32_t i = 0; i < rng.below(4); ++i) {
    NodeNetwork network{.name = "net-" + std::to_string(i),
                        .cluster = {v4_from_number((10U + i) << 24), 8},
                        .cluster6 = {},
                        .subnets = {},
                        .subnet6 = {},
                        .docker = rng.chance(50),
                        .mtu = static_cast<std::uint16_t>(1280 + rng.below(60'000)),
                        .name_server = {}};
    for (std::uint32_t j = 0; j < rng.below(kMaxSubnets + 1); ++j) {
      network.subnets.push_back({v4_from_number((10U + i) << 24 | j << 8), 24});
    }
    if (rng.chance(50)) {
      network.cluster6 = prefix(("fd0" + std::to_string(i) + "::/64").c_str());
      network.subnet6 = Prefix{network.cluster6->address, 80};
    }
    if (rng.chance(50)) network.name_server = any_v4(rng);
    file.networks.push_back(std::move(network));
  }
  return file;
}

TEST_CASE("network files: what is written is read again, whatever it is") {
  testing::for_each_seed(300, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Rng rng{seed};
    const NodeFile node = any_node_file(rng);
    REQUIRE(validation_error(node).empty());
    const auto node_again = decode_node_file(encode(node));
    REQUIRE_MESSAGE(node_again.has_value(), node_again.error());
    CHECK(*node_again == node);

    ContainerFile container{
        .network = "dcos",
        .container = "a.b-" + std::to_string(rng.next()),
        .interface = "eth" + std::to_string(rng.below(10)),
        .address = any_v4(rng),
        .address6 = {},
        .ports = {},
        .since = std::chrono::sys_seconds{std::chrono::seconds{rng.below(1U << 31)}}};
    if (rng.chance(50)) container.address6 = IpAddress::parse("fd01::1");
    for (std::size_t i = rng.below(4); i > 0; --i) {
      HostPort port{.protocol = rng.chance(50) ? Protocol::tcp : Protocol::udp,
                    .address = {},
                    .port = *Port::from(1 + rng.below(65535)),
                    .container_port = *Port::from(1 + rng.below(65535))};
      if (rng.chance(50)) port.address = any_v4(rng);
      container.ports.push_back(port);
    }
    const auto container_again = decode_container_file(encode(container));
    REQUIRE_MESSAGE(container_again.has_value(), container_again.error());
    CHECK(*container_again == container);
  });
}

TEST_CASE("network files: each fault of a container's file is named") {
  std::string messages;
  const auto fault = [&messages](const std::string& members) {
    const auto file = decode_container_file(
        R"({"version":1,"network":"dcos","container":"c","interface":"eth0","address":"9.0.5.2","since":1)" +
        members + "}");
    if (!file) messages += file.error() + '\n';
    return file ? std::string{"read"} : file.error();
  };
  CHECK(fault("") == "read");
  CHECK(fault(R"(,"version":0)").starts_with("version: "));
  CHECK(fault(R"(,"address":"fd01::1")").starts_with("address: "));
  CHECK(fault(R"(,"address6":"9.0.5.2")").starts_with("address6: "));
  CHECK(fault(R"(,"interface":"0123456789abcdef")").starts_with("interface: "));
  CHECK(fault(R"(,"since":-1)").starts_with("since: "));
  CHECK(fault(R"(,"ports":[1])").starts_with("ports[0].protocol: "));
  CHECK(fault(R"(,"ports":[{"protocol":"sctp"}])").starts_with("ports[0].protocol: "));
  CHECK(fault(R"(,"ports":[{"protocol":"tcp","port":0}])").starts_with("ports[0].port: "));
  muster::testing::check_golden("network-container-file-errors", messages);
}

TEST_CASE("network addresses: a container's are in its subnets, and its interface names them") {
  const AddressRange whole = container_range(prefix("9.0.5.0/24"), false);
  CHECK(v4_from_number(whole.first).to_string() == "9.0.5.2");
  CHECK(v4_from_number(whole.last).to_string() == "9.0.5.254");
  const AddressRange half = container_range(prefix("9.0.5.0/24"), true);
  CHECK(v4_from_number(half.last).to_string() == "9.0.5.126");
  CHECK(container_range(prefix("9.0.5.0/29"), true) == AddressRange{whole.first, whole.first});
  CHECK(docker_half(prefix("9.0.5.0/24")).to_string() == "9.0.5.128/25");
  CHECK(docker_half6(prefix("fd01:b:0:0:5::/80"), prefix("9.0.5.128/25")).to_string() ==
        "fd01:b::5:0:900:580/121");

  CHECK(node_address(prefix("9.0.5.0/24")).to_string() == "9.0.5.1");
  CHECK(node_address(prefix("fd01:b:0:0:5::/80")).to_string() == "fd01:b::5:0:0:1");
  CHECK(container_address6(prefix("fd01:b:0:0:5::/80"), *IpAddress::parse("9.0.5.7")).to_string() ==
        "fd01:b::5:0:900:507");
  CHECK(embedded_v4(*IpAddress::parse("fd01:b::5:0:900:507")) == *IpAddress::parse("9.0.5.7"));

  const IpAddress address = *IpAddress::parse("9.0.171.205");
  CHECK(container_interface(address) == "mu0900abcd");
  CHECK(parse_container_interface("mu0900abcd") == address);
  for (const char* other :
       {"", "mu", "muster0", "mu0900abc", "mu0900abcde", "mu0900abcg", "mu0900ABCD"}) {
    CAPTURE(other);
    CHECK_FALSE(parse_container_interface(other).has_value());
  }
}

}  // namespace
}  // namespace muster::network
