#include "base/prefix.hpp"

#include <doctest/doctest.h>

namespace muster {
namespace {

TEST_CASE("Prefix::parse accepts CIDR notation and rejects host bits and malformed text") {
  for (const char* bad :
       {"", "/", "/8", "a/8", "11.0.0/8", "11.0.0.0/", "11.0.0.0/33", "11.0.0.0/-8", "11.0.0.0/8x",
        "11.0.0.1/8", "11.1.0.0/8", "fd00::/129", "fd00::1/64"}) {
    CAPTURE(bad);
    CHECK_FALSE(Prefix::parse(bad).has_value());
  }
  for (const char* good : {"11.0.0.0/8", "11.128.0.0/9", "0.0.0.0/0", "10.1.2.3/32", "fd00::/8",
                           "fd01:c::/64", "::/0"}) {
    CAPTURE(good);
    const auto network = Prefix::parse(good);
    REQUIRE(network.has_value());
    CHECK(network->to_string() == good);
  }
  CHECK(Prefix::parse("10.1.2.3") == Prefix::parse("10.1.2.3/32"));
}

TEST_CASE("a prefix contains its last address but not the next one") {
  for (const char* text :
       {"11.0.0.0/8", "10.1.2.3/32", "10.1.2.0/23", "fd01:c::/64", "fd01:c::1/128"}) {
    CAPTURE(text);
    const auto prefix = Prefix::parse(text);
    REQUIRE(prefix.has_value());
    CHECK(prefix->contains(prefix->address));
    CHECK(prefix->contains(prefix->last()));
  }
  CHECK(Prefix::parse("10.1.2.0/23")->last() == *IpAddress::parse("10.1.3.255"));
  CHECK(Prefix::parse("fd01:c::/64")->last() == *IpAddress::parse("fd01:c::ffff:ffff:ffff:ffff"));
  CHECK_FALSE(Prefix::parse("10.1.2.0/23")->contains(*IpAddress::parse("10.1.4.0")));
  CHECK_FALSE(Prefix::parse("10.1.2.0/23")->contains(*IpAddress::parse("fd01:c::")));
}

}  // namespace
}  // namespace muster
