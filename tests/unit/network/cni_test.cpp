#include "network/core/cni.hpp"

#include <string>

#include <doctest/doctest.h>

namespace muster::network::cni {
namespace {

HostPort port(Protocol protocol, unsigned outside, unsigned inside) {
  return {protocol, std::nullopt, *Port::from(outside), *Port::from(inside)};
}

TEST_CASE("cni: what Mesos writes is read, and what other runtimes do") {
  const auto mesos = decode_config(
      R"({"name":"dcos","type":"muster-cni","args":{"org.apache.mesos":{"network_info":{"name":"dcos",)"
      R"("labels":{"labels":[{"key":"a","value":"b"}]},"port_mappings":[)"
      R"({"host_port":8080,"container_port":80},{"host_port":53,"container_port":5353,"protocol":"UDP"},)"
      R"({"host_port":9,"container_port":9,"protocol":"udp,tcp"},{"host_port":8080,"container_port":80}]}}}})");
  REQUIRE_MESSAGE(mesos.has_value(), mesos.error().message);
  CHECK(mesos->version == "0.1.0");
  CHECK(mesos->name == "dcos");
  CHECK(mesos->from_mesos);
  CHECK(mesos->directory == kDefaultDirectory);
  CHECK(mesos->ports == std::vector{port(Protocol::tcp, 8080, 80), port(Protocol::udp, 53, 5353),
                                    port(Protocol::tcp, 9, 9), port(Protocol::udp, 9, 9)});

  const auto podman = decode_config(
      R"({"cniVersion":"0.4.0","name":"dcos","folder":"/srv/muster/network","runtimeConfig":{"portMappings":[)"
      R"({"hostPort":1,"containerPort":2,"protocol":"tcp","hostIP":"10.0.0.1"},{"hostPort":3,"containerPort":4,"hostIP":"0.0.0.0"}]},)"
      R"("prevResult":{"ips":[{"address":"9.0.5.2/32"},{"address":"fd01::2/128"},{}]}})");
  REQUIRE_MESSAGE(podman.has_value(), podman.error().message);
  CHECK(podman->directory == "/srv/muster/network");
  CHECK_FALSE(podman->from_mesos);
  REQUIRE(podman->ports.size() == 2);
  CHECK(podman->ports[0].address == IpAddress::parse("10.0.0.1"));
  CHECK_FALSE(podman->ports[1].address.has_value());
  CHECK(podman->addresses ==
        std::vector{*IpAddress::parse("9.0.5.2"), *IpAddress::parse("fd01::2")});
}

TEST_CASE("cni: a mapping for both protocols counts twice toward the limit of host ports") {
  const auto decode_mappings = [](std::size_t count) {
    std::string list;
    for (std::size_t i = 1; i <= count; ++i) {
      list += std::string{i == 1 ? "" : ","} +
              R"({"protocol":"udp,tcp","containerPort":1,"hostPort":)" + std::to_string(i) + '}';
    }
    return decode_config(R"({"name":"a","runtimeConfig":{"portMappings":[)" + list + "]}}");
  };
  CHECK(decode_mappings(kMaxPorts / 2).has_value());
  CHECK_FALSE(decode_mappings(kMaxPorts / 2 + 1).has_value());
}

TEST_CASE("cni: what is wrong is named, with the specification's number") {
  struct Row {
    const char* text;
    Code code;
    const char* part;
  };
  for (
      const Row& row : {
          Row{"", Code::decoding, "JSON"},
          Row{"[]", Code::decoding, "JSON object"},
          Row{R"({"cniVersion":"0.9.0","name":"a"})", Code::version, "0.1.0, 0.2.0"},
          Row{R"({"cniVersion":1,"name":"a"})", Code::config, "cniVersion:"},
          Row{R"({"type":"muster-cni"})", Code::config, "name:"},
          Row{R"({"name":"a","folder":"x"})", Code::config, "folder:"},
          Row{R"({"name":"a","runtimeConfig":{"portMappings":{}}})", Code::config,
              "runtimeConfig.portMappings:"},
          Row{R"({"name":"a","runtimeConfig":{"portMappings":[{"hostPort":70000}]}})", Code::config,
              "runtimeConfig.portMappings[0].hostPort:"},
          Row{R"({"name":"a","runtimeConfig":{"portMappings":[{"hostPort":7,"containerPort":7,"hostIP":"x"}]}})",
              Code::config, "hostIP:"},
      }) {
    CAPTURE(row.text);
    const auto config = decode_config(row.text);
    REQUIRE_FALSE(config.has_value());
    CHECK(config.error().code == row.code);
    CHECK_MESSAGE(config.error().message.contains(row.part), config.error().message);
  }
}

TEST_CASE("cni: names that a runtime may give") {
  for (const char* good : {"a", "0b3c.d-e_f", "parent.child"}) CHECK(is_container_id(good));
  for (const char* bad : {"", ".a", "a/b", "a b", "../a"}) CHECK_FALSE(is_container_id(bad));
  for (const char* good : {"eth0", "eth0.5", "net-1"}) CHECK(is_interface_name(good));
  for (const char* bad : {"", ".", "..", "a/b", "a b", "a:1", "0123456789abcdef"}) {
    CHECK_FALSE(is_interface_name(bad));
  }
}

TEST_CASE("cni: answers have the form of their version") {
  const Attachment attachment{.interface = "eth0",
                              .node_interface = "mu09000502",
                              .mac = "02:6d:09:00:05:02",
                              .sandbox = "/ns",
                              .address = *IpAddress::parse("9.0.5.2"),
                              .gateway = *IpAddress::parse("9.0.5.1"),
                              .address6 = IpAddress::parse("fd01::2"),
                              .gateway6 = IpAddress::parse("fd01::1"),
                              .dns = {.servers = {*IpAddress::parse("9.0.5.1")}}};
  CHECK(
      encode(attachment, "0.2.0") ==
      R"({"cniVersion":"0.2.0","ip4":{"ip":"9.0.5.2/32","gateway":"9.0.5.1",)"
      R"("routes":[{"dst":"0.0.0.0/0","gw":"9.0.5.1"}]},"ip6":{"ip":"fd01::2/128","gateway":"fd01::1",)"
      R"("routes":[{"dst":"::/0","gw":"fd01::1"}]},"dns":{"nameservers":["9.0.5.1"]}})"
      "\n");
  const std::string middle = encode(attachment, "0.4.0");
  CHECK(middle.contains(
      R"({"interface":1,"address":"9.0.5.2/32","gateway":"9.0.5.1","version":"4"})"));
  CHECK(!encode(attachment, "1.0.0").contains(R"("version")"));
  CHECK(encode(Error{Code::try_again, "\"later\""}, "0.1.0") ==
        R"({"cniVersion":"0.1.0","code":11,"msg":"\"later\""})"
        "\n");
}

}  // namespace
}  // namespace muster::network::cni
