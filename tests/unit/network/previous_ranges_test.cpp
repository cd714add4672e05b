#include "network/core/previous_ranges.hpp"

#include <map>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "network/core/policy.hpp"
#include "network/core/tunnel_plan.hpp"

using namespace muster;
using namespace muster::network;

namespace {

ContainerNetwork configured(const std::string& name, const char* subnet, const char* subnet6 = "") {
  return {name, *Prefix::parse(subnet), Prefix::parse(subnet6), false};
}

NodeFile file_of(const std::vector<ContainerNetwork>& networks) {
  NodeFile file;
  for (const ContainerNetwork& network : networks) {
    file.networks.push_back({.name = network.name,
                             .cluster = network.subnet,
                             .cluster6 = network.subnet6,
                             .subnets = {},
                             .subnet6 = {},
                             .docker = false,
                             .mtu = 1450,
                             .name_server = {}});
  }
  return file;
}

}  // namespace

TEST_SUITE_BEGIN("network/core/previous_ranges");

TEST_CASE("a previous range is kept unless a configured range overlaps it") {
  const NodeFile last = file_of({configured("dcos", "10.244.0.0/16", "fd01:b::/64")});
  const std::string name = "dcos.previous.10.244.0.0";
  const std::vector<std::pair<ContainerNetwork, std::vector<ContainerNetwork>>> rows{
      {configured("dcos", "10.244.0.0/16"), {}},
      {configured("dcos", "10.0.0.0/8"), {}},
      {configured("dcos", "10.244.128.0/17"), {}},
      {configured("renamed", "10.244.0.0/16"), {}},
      {configured("dcos", "10.245.0.0/16", "fd01:b::/64"),
       {configured(name, "10.244.0.0/16", "fd01:b::/64")}},
      {configured("other", "10.245.0.0/16", "fd01:b::/64"), {configured(name, "10.244.0.0/16")}},
      {configured("other", "9.0.0.0/8"), {configured(name, "10.244.0.0/16", "fd01:b::/64")}}};
  for (const auto& row : rows) {
    CAPTURE(row.first.subnet.to_string());
    std::vector networks{row.first};
    CHECK(previous_ranges(last, networks) == row.second);
    // The result is valid in node.json, and the next start derives the same ranges from that file.
    networks.insert(networks.end(), row.second.begin(), row.second.end());
    CHECK(validation_error(file_of(networks)).empty());
    CHECK(previous_ranges(file_of(networks), std::vector{row.first}) == row.second);
  }
}

TEST_CASE("an IPv6 subnet that both ranges map to is routed only to its owner in the new range") {
  const std::string old_name = "dcos.previous.9.0.0.0";
  const auto owned = [](const std::string& network, const char* subnet, const char* node) {
    return OwnedSubnet{network, *Prefix::parse(subnet), *IpAddress::parse(node), {}};
  };
  const TunnelInput input{.self = *IpAddress::parse("192.0.2.1"),
                          .port = 64000,
                          .link_mtu = 1500,
                          .networks = {configured("dcos", "10.0.0.0/16", "fd01:b::/64"),
                                       configured(old_name, "9.0.0.0/8", "fd01:b::/64")},
                          .subnets = {owned("dcos", "10.0.2.0/24", "192.0.2.2"),
                                      owned(old_name, "9.0.2.0/24", "192.0.2.3"),
                                      owned(old_name, "9.0.4.0/24", "192.0.2.4")},
                          .announced_mtus = {},
                          .measured_mtus = {},
                          .local_addresses = {}};
  std::multimap<std::string, std::string> next_hops;
  const TunnelPlan plan = plan_tunnel(input);
  for (const TunnelRoute& route : plan.routes) {
    if (!route.to.address.is_v6() || !route.gateway) continue;
    next_hops.emplace(route.to.to_string(), route.gateway->to_string());
  }
  CHECK(next_hops == decltype(next_hops){{"fd01:b:0:0:2::/80", "fe80::276:c000:202"},
                                         {"fd01:b:0:0:4::/80", "fe80::276:c000:204"}});

  const NodeFile file = file_of(input.networks);
  CHECK(network_of(file, *IpAddress::parse("fd01:b::4:0:900:402"))->name == old_name);
  CHECK(network_of(file, *IpAddress::parse("fd01:b::2:0:a00:202"))->name == "dcos");
}

TEST_CASE("the number of previous ranges is limited") {
  const std::vector current{configured("dcos", "9.0.0.0/8")};
  std::vector<ContainerNetwork> earlier;
  for (std::size_t i = 0; i <= kMaxPreviousRanges; ++i) {
    CHECK(previous_ranges(file_of(earlier), current).size() == i);
    const std::string subnet = "10." + std::to_string(i) + ".0.0/16";
    earlier.push_back(configured("net" + std::to_string(i), subnet.c_str()));
  }
  CHECK(previous_ranges(file_of(earlier), current).size() == kMaxPreviousRanges);
}

TEST_CASE("only the name of a previous range maps to another network") {
  CHECK(configured_name("a.b.previous.9.0.0.0") == "a.b");
  for (const char* name : {"dcos", "a.previous.b", "a.previous.1"})
    CHECK(configured_name(name) == name);
}

TEST_SUITE_END();
