#include "network/core/address_request.hpp"

#include <doctest/doctest.h>

#include "network/core/cni.hpp"

namespace muster::network {
namespace {

TEST_CASE("address requests: every runtime's form is read") {
  for (const std::string form : {
           R"("runtimeConfig":{"ips":["9.0.5.7/24"]})",
           R"("args":{"cni":{"ips":["9.0.5.7"]}})",
           R"("args":{"org.apache.mesos":{"network_info":{"ip_addresses":)"
           R"([{"protocol":"IPv4"},{"ip_address":"9.0.5.7"}]}}})",
       }) {
    CAPTURE(form);
    const auto config = cni::decode_config(R"({"name":"a",)" + form + "}");
    REQUIRE(config.has_value());
    CHECK(config->request.ips == std::vector{*IpAddress::parse("9.0.5.7")});
  }
  AddressRequest request;
  CHECK(request.add_cni_args("IgnoreUnknown=1;;IP=9.0.5.7,fd01::7;MAC=02:AB:00:00:00:07").empty());
  CHECK(request.ips.size() == 2);
  CHECK(request.mac == MacAddress{2, 0xab, 0, 0, 0, 7});
  for (const char* invalid : {"IP=web", "IP=9.0.5.7,,9.0.5.8", "MAC=01:00:00:00:00:07",
                              "MAC=00:00:00:00:00:00", "MAC=02:00:00:00:00:0g", "MAC=02:00"}) {
    CAPTURE(invalid);
    CHECK_FALSE(AddressRequest{}.add_cni_args(invalid).empty());
  }
}

TEST_CASE("address requests: only this node's container addresses are granted") {
  const auto file = decode_node_file(
      R"({"version":1,"networks":[{"name":"dcos","cluster":"9.0.0.0/8","mtu":1450,"docker":true,)"
      R"("subnets":["9.0.5.0/24","9.0.6.0/24"],"cluster6":"fd01::/64","subnet6":"fd01::/80"}]})");
  REQUIRE(file.has_value());
  const std::pair<const char*, const char*> rows[] = {{"IP=9.0.5.2", "9.0.5.2"},
                                                      {"IP=9.0.6.126", "9.0.6.126"},
                                                      {"IP=fd01::900:507", "9.0.5.7"},
                                                      {"IP=9.0.5.7,fd01::900:507", "9.0.5.7"},
                                                      {"IP=9.0.5.1", ""},    // the gateway
                                                      {"IP=9.0.5.130", ""},  // Docker's half
                                                      {"IP=9.0.7.2", ""},    // another node's
                                                      {"IP=fd02::900:507", ""},
                                                      {"IP=9.0.5.7,9.0.5.8", ""},
                                                      {"IP=9.0.5.7,fd01::900:508", ""}};
  for (const auto& row : rows) {
    CAPTURE(row.first);
    AddressRequest request;
    REQUIRE(request.add_cni_args(row.first).empty());
    const auto reserved = address_to_reserve(file->networks.front(), request.ips);
    CHECK((reserved ? reserved->to_string() : "") == row.second);
  }
}

}  // namespace
}  // namespace muster::network
