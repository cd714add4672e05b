#include "base/text.hpp"

#include <array>
#include <cstdint>

#include <doctest/doctest.h>

#include "base/fields.hpp"
#include "base/hash.hpp"
#include "base/hex.hpp"
#include "base/member.hpp"
#include "base/task.hpp"

using namespace muster;

TEST_CASE("take_field and split_fields keep empty fields") {
  std::string_view text = "a::b";
  CHECK(take_field(text, ':') == "a");
  CHECK(take_field(text, ':').empty());
  CHECK(take_field(text, ':') == "b");
  CHECK(text.empty());
  CHECK(take_field(text, ':').empty());
  CHECK(split_fields("", ':').size() == 1);
  CHECK(join(split_fields(":a::b:", ':'), "|") == "|a||b|");
}

TEST_CASE("join separates all items, including empty ones") {
  CHECK(join(std::vector<std::string>{}).empty());
  CHECK(join(std::vector<std::string_view>{"", "a", "b"}) == ", a, b");
  CHECK(join(std::vector{1, 2}, "+", [](int n) { return std::to_string(n); }) == "1+2");
}

TEST_CASE("some_of counts the names that it omits") {
  const std::vector<std::string> names{"a", "b", "c"};
  CHECK(some_of(names, 3) == "a, b, c");
  CHECK(some_of(names, 2) == "a, b and 1 more");
  CHECK(some_of(names, 5, 10) == "a, b, c and 7 more");
}

TEST_CASE("plural uses the singular only for 1") {
  CHECK(plural(0, "task") == "0 tasks");
  CHECK(plural(1, "entry", "entries") == "1 entry");
  CHECK(plural(2, "entry", "entries") == "2 entries");
}

TEST_CASE("case conversion changes only ASCII letters") {
  CHECK(ascii_lower("@AZ[\xC4") == "@az[\xC4");
  CHECK(equals_ignoring_case("Web", "wEB"));
  CHECK_FALSE(equals_ignoring_case("web", "webs"));
}

TEST_CASE("trim and split accept text that consists of separators") {
  CHECK(trim(" \r\n").empty());
  CHECK(trim("\ta b\n") == "a b");
  CHECK(split(" \t").empty());
  CHECK(join(split(",a,,b", ","), "|") == "a|b");
}

TEST_CASE("parse_number accepts only a whole integer within range") {
  for (const char* invalid : {"", " 1", "1 ", "+1", "-1", "1x", "0x1", "256"}) {
    CAPTURE(invalid);
    CHECK_FALSE(parse_number<std::uint8_t>(invalid));
  }
  CHECK(parse_number<std::uint8_t>("fF", 16) == 255);
  CHECK(parse_number<int>("-12") == -12);
}

TEST_CASE("mix matches the first output of SplitMix64") {
  CHECK(mix(1, 0) == 0xE220A8397B1DCDAFULL);
}

TEST_CASE("FNV-1a matches the reference values") {
  CHECK(fnv1a32(std::string_view{"foobar"}) == 0xBF9CF968);
  CHECK(fnv1a64(std::string_view{"foobar"}) == 0x85944171F73967E8);
}

TEST_CASE("to_hex writes lowercase digits and keeps leading zeros") {
  CHECK(to_hex(std::string_view{"\x01\xAB\xFF"}) == "01abff");
  CHECK(to_hex(std::array<std::uint32_t, 2>{0x1F, 0xA0000000}) == "0000001fa0000000");
  CHECK(to_hex(std::uint8_t{10}) == "0a");
}

TEST_CASE("a VIP label prints as host and port") {
  VipLabel label{.host = VipName{"web.marathon"}, .port = *Port::from(80)};
  CHECK(to_string(label) == "web.marathon:80");
  label.host = *IpAddress::parse("fd00::1");
  CHECK(host_text(label) == "fd00::1");
  CHECK(to_string(label) == "[fd00::1]:80");
}

TEST_CASE("a member has a display address and tags") {
  Member member;
  member.id = NodeId{"n1"};
  CHECK(member.address() == "n1");
  member.endpoints = {*Endpoint::parse("10.0.0.1:7")};
  member.metadata = {{"can", "edge networks"}, {"empty", ""}};
  CHECK(member.address() == "10.0.0.1");
  CHECK(member.address_and_port() == "10.0.0.1:7");
  CHECK(member.tag("empty").has_value());
  CHECK_FALSE(member.tag("missing").has_value());
  CHECK(member.tag_contains("can", "edge"));
  CHECK_FALSE(member.tag_contains("missing", ""));
}
