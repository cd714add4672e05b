#include "network/core/container_dns.hpp"

#include <doctest/doctest.h>

#include "network/core/cni.hpp"

namespace muster::network {
namespace {

using Words = std::vector<std::string>;

IpAddress ip(const char* text) {
  return *IpAddress::parse(text);
}

NodeNetwork overlay() {
  return decode_node_file(
             R"({"version":1,"networks":[{"name":"dcos","cluster":"9.0.0.0/8","mtu":1450,)"
             R"("name_server":"9.0.1.1","second_name_server":"9.0.2.1"}]})")
      ->networks.front();
}

TEST_CASE("container dns: resolv.conf is parsed as the C library parses it") {
  const DnsSettings file = parse_resolver_file(
      "# search comment\r\nnameserver 10.0.0.2 # primary\r\nnameserver ns1\nsearch old.test\n"
      "search\ta.test  b.test\r\noptions ndots:2\noptions rotate\nsearch\n;nameserver 10.0.0.3");
  CHECK(file.servers == std::vector{ip("10.0.0.2")});
  CHECK(file.search == Words{"a.test", "b.test"});
  CHECK(file.options == Words{"ndots:2", "rotate"});
  CHECK(parse_resolver_file("search a.test\ndomain b.test").search == Words{"b.test"});
  CHECK(parse_resolver_file("options a # b\noptions c#d").options == Words{"a", "c"});
  CHECK(parse_resolver_file("search .\n") == DnsSettings{});
}

TEST_CASE("container dns: no spelling of the option rotate reaches a container") {
  for (const char* text : {"options rotate,ndots:2", "options rotate\r\n", "options # rotate"}) {
    CAPTURE(text);
    CHECK(container_dns(overlay(), {}, parse_resolver_file(text)).options ==
          Words{"timeout:1", "attempts:3"});
  }
}

TEST_CASE("container dns: each setting comes from the most specific source") {
  const DnsSettings host = parse_resolver_file(
      "nameserver fd00::2\nnameserver 10.0.0.2\nsearch corp.test\noptions rotate timeout:2");
  NodeNetwork network = overlay();
  CHECK(container_dns(network, {}, host) == DnsSettings{.servers = {ip("9.0.1.1"), ip("9.0.2.1")},
                                                        .search = {"corp.test"},
                                                        .options = {"timeout:2", "attempts:3"}});
  CHECK(container_dns(network, {.domain = "own.test"}, host).search.empty());
  network.dns_search = Words{"marathon.mesos"};
  CHECK(container_dns(network, {}, host).search == Words{"marathon.mesos"});
  const DnsSettings own{.servers = {ip("10.0.0.9")}, .search = {"a.test"}, .options = {"ndots:5"}};
  CHECK(container_dns(network, own, host) == own);
  network.dns_search = Words{};
  CHECK(container_dns(network, {}, host).search.empty());
  network.second_name_server.reset();
  CHECK(container_dns(network, {}, host).servers == std::vector{ip("9.0.1.1"), ip("10.0.0.2")});
  network.name_server.reset();
  CHECK(container_dns(network, {}, host) == DnsSettings{});
}

TEST_CASE("container dns: the runtime overrides the CNI file, and invalid entries are rejected") {
  const auto config = cni::decode_config(
      R"({"name":"a","dns":{"nameservers":["10.0.0.9"],"domain":"d.test","search":["a.test"]},)"
      R"("runtimeConfig":{"dns":{"searches":["b.test"],"options":["ndots:2"]}}})");
  REQUIRE(config.has_value());
  CHECK(config->dns == DnsSettings{{ip("10.0.0.9")}, "d.test", {"b.test"}, {"ndots:2"}});
  for (const std::string dns : {"[]", R"({"nameservers":["ns1"]})", R"({"search":"a.test"})",
                                R"({"search":["a\nnameserver"]})", R"({"domain":"a b"})"}) {
    CAPTURE(dns);
    CHECK_FALSE(cni::decode_config(R"({"name":"a","dns":)" + dns + "}").has_value());
  }
}

TEST_CASE("container dns: node.json preserves the DNS and traffic settings") {
  NodeFile file{.networks = {overlay()}, .uplink_bridges = {"br0"}};
  file.networks[0].dns_search = Words{};
  file.networks[0].allow_from = {*Prefix::parse("0.0.0.0/0"), *Prefix::parse("fd00::/8")};
  file.networks[0].no_masquerade = {*Prefix::parse("10.0.0.0/8")};
  const auto decoded = decode_node_file(encode(file));
  REQUIRE(decoded.has_value());
  CHECK(*decoded == file);
}

}  // namespace
}  // namespace muster::network
