#include "lb/core/ipset_protocol.hpp"

#include <doctest/doctest.h>

#include "tests/support/lb_samples.hpp"

namespace muster::lb::ipset {
namespace {

using namespace testing;

TEST_CASE("each kind of element is encoded in ipset syntax, in the set of its family") {
  Edits edits;
  CHECK(edits.empty());
  edits.change(true, Kind::vips, tcp("11.0.0.1:80"));
  edits.change(false, Kind::refused, udp("[fd01:c::1]:53"));
  edits.change(true, Kind::addresses, ip("10.99.0.1"));
  edits.change(true, *Prefix::parse("11.0.0.0/8"));
  edits.change(true, Kind::hairpin, ip("172.17.0.2"));
  edits.change(false, *Prefix::parse("172.17.0.0/16"), "docker0");
  REQUIRE(edits.requests().size() == 1);
  CHECK(edits.requests()[0] ==
        "edit\n"
        "add muster-vips 11.0.0.1,tcp:80\n"
        "del muster6-refused fd01:c::1,udp:53\n"
        "add muster-addresses 10.99.0.1\n"
        "add muster-addresses 11.0.0.0/8\n"
        "add muster-hairpin 172.17.0.2,172.17.0.2\n"
        "del muster-bridges 172.17.0.0/16,docker0");
}

TEST_CASE("a large edit is split into requests within the size limit") {
  Edits edits;
  for (int i = 0; i < 10'000; ++i) {
    edits.change(
        true, Kind::vips,
        tcp("11.1." + std::to_string(i / 200) + "." + std::to_string(i % 200 + 1) + ":8080"));
  }
  CHECK(edits.requests().size() > 5);
  std::size_t lines = 0;
  for (const std::string& request : edits.requests()) {
    CHECK(request.size() <= kMaxRequest);
    CHECK(request.starts_with("edit\nadd "));
    lines += static_cast<std::size_t>(std::count(request.begin(), request.end(), '\n'));
  }
  CHECK(lines == 10'000);
}

TEST_CASE("a rules request lists the last address of each range and the accept rules") {
  const std::vector<Prefix> ranges{*Prefix::parse("11.0.0.0/8"), *Prefix::parse("fd01:c::/64")};
  CHECK(rules_request(ranges, {}, true) == "try\n4 11.255.255.255\n6 fd01:c::ffff:ffff:ffff:ffff");
  const std::vector<forward::Accepted> accepted{
      {.to = ranges[0]},
      {.to = Prefix::whole(ip("10.99.0.1")), .service = std::pair{Protocol::tcp, port(80)}}};
  CHECK(rules_request({ranges[0]}, accepted, false) ==
        "rules\n4 11.255.255.255\naccept 11.0.0.0/8\naccept 10.99.0.1 tcp 80");
}

TEST_CASE("only ok and no responses are parsed") {
  CHECK_FALSE(parse_response("").has_value());
  CHECK_FALSE(parse_response("okay").has_value());
  CHECK_FALSE(parse_response("no").has_value());
  CHECK(parse_response("ok")->ok);
  CHECK(parse_response("ok")->lines.empty());
  CHECK(parse_response("ok\nchanged\nip filter INPUT")->lines ==
        std::vector<std::string>{"changed", "ip filter INPUT"});
  const auto refused = parse_response("no there is no such set");
  REQUIRE(refused.has_value());
  CHECK_FALSE(refused->ok);
  CHECK(refused->reason == "there is no such set");
}

}  // namespace
}  // namespace muster::lb::ipset
