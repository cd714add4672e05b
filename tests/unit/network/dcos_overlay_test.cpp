#include "network/core/dcos_overlay.hpp"

#include <string>

#include <doctest/doctest.h>

namespace muster::network {
namespace {

/// As DC/OS's documentation shows it; nobody has recorded one. `instead` takes the place of `what`.
std::string state(const std::string& what = "", const std::string& instead = "") {
  std::string text = R"({"agents": [
    {"ip": "172.17.0.4", "overlays": [
      {"backend": {"vxlan": {"vni": 1024, "vtep_ip": "44.128.0.2/20", "vtep_mac": "70:b3:d5:80:00:02",
                             "vtep_name": "vtep1024"}},
       "docker_bridge": {"ip": "9.0.1.128/25", "name": "d-dcos"},
       "info": {"name": "dcos", "prefix": 24, "subnet": "9.0.0.0/8"},
       "mesos_bridge": {"ip": "9.0.1.0/25", "name": "m-dcos"},
       "state": {"status": "STATUS_OK"}, "subnet": "9.0.1.0/24"},
      {"backend": {"vxlan": {"vni": 1024, "vtep_ip6": "fd01:a::2/64", "vtep_mac": "70:b3:d5:80:00:02"}},
       "info": {"name": "dcos6", "prefix6": 80, "subnet6": "fd01:b::/64"}, "subnet6": "fd01:b:0:0:1::/80"}]},
    {"ip": "172.17.0.5", "overlays": []}],
  "network": {"overlays": [{"name": "dcos", "prefix": 24, "subnet": "9.0.0.0/8"}],
              "vtep_mac_oui": "70:B3:D5:00:00:00", "vtep_subnet": "44.128.0.0/20"}})";
  if (!what.empty()) text.replace(text.find(what), what.size(), instead);
  return text;
}

TEST_CASE("DC/OS's overlay: which agent has which subnet, and by which MAC address it is reached") {
  const auto given = decode_overlay_state(state());
  REQUIRE_MESSAGE(given.has_value(), given.error());
  const OverlaySubnet only{"dcos", *Prefix::parse("9.0.1.0/24"), *IpAddress::parse("172.17.0.4"),
                           Mac{0x70, 0xB3, 0xD5, 0x80, 0x00, 0x02}};
  CHECK(*given == std::vector{only});
  CHECK(decode_overlay_state(R"({"agents": []})")->empty());
}

TEST_CASE("DC/OS's overlay: each fault is named") {
  const auto fault = [](const std::string& text) {
    const auto given = decode_overlay_state(text);
    return given ? std::string{"read"} : given.error();
  };
  CHECK(fault("<html>").contains("JSON"));
  CHECK(fault("{}").starts_with("agents: "));
  CHECK(fault(state("172.17.0.4", "master")).starts_with("agents[0].ip: "));
  CHECK(fault(state("9.0.1.0/24", "9.0.1/24")).starts_with("agents[0].overlays[0].subnet: "));
  CHECK(fault(state("70:b3:d5:80:00:02", "70:b3:d5:80:00"))
            .starts_with("agents[0].overlays[0].backend.vxlan.vtep_mac: "));
  CHECK(fault(state("\"name\": \"dcos\"", "\"name\": 7"))
            .starts_with("agents[0].overlays[0].info.name: "));
}

TEST_CASE("DC/OS's overlay: a MAC address is six octets, and nothing else is") {
  CHECK(parse_mac("02:00:00:00:00:ff") == Mac{2, 0, 0, 0, 0, 0xFF});
  for (const char* text : {"", "02:00:00:00:00", "02:00:00:00:00:f", "02-00-00-00-00-ff",
                           "02:00:00:00:00:fg", "02:00:00:00:00:+f", "02:00:00:00:00:ff:"}) {
    CAPTURE(text);
    CHECK_FALSE(parse_mac(text).has_value());
  }
}

}  // namespace
}  // namespace muster::network
