#include "network/core/previous_ranges.hpp"

#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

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
      {configured("dcos", "10.245.0.0/16", "fd01:b::/64"), {configured(name, "10.244.0.0/16")}},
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
