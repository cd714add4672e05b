#include "base/utf8.hpp"

#include <doctest/doctest.h>

using namespace muster;

TEST_SUITE_BEGIN("base/utf8");

TEST_CASE("to_utf8 replaces invalid sequences with U+FFFD and keeps valid text") {
#define BAD "\xEF\xBF\xBD"
  struct Row {
    std::string text;
    std::string expected;
  };
  const Row rows[] = {
      {"Caf\xE9", "Caf" BAD},
      {"\xE9", BAD},
      {"\xFF\xFEx", BAD BAD "x"},
      {"\x80 alone", BAD " alone"},
      {"cut \xE2\x82", "cut " BAD},           // a truncated euro sign
      {"cut \xF0\x9F\x98.", "cut " BAD "."},  // a truncated emoji
      {"\xC0\xAF", BAD BAD},                  // an overlong encoding of '/'
      {"\xE0\x80\xAF", BAD BAD BAD},
      {"\xED\xA0\x80", BAD BAD BAD},          // a UTF-16 surrogate
      {"\xF4\x90\x80\x80", BAD BAD BAD BAD},  // beyond U+10FFFF
      {"0123456789 \xE9 0123456789", "0123456789 " BAD " 0123456789"},
  };
#undef BAD
  for (const Row& row : rows) {
    CAPTURE(row.text);
    CHECK_FALSE(is_utf8(row.text));
    CHECK(to_utf8(row.text) == row.expected);
    CHECK(is_utf8(row.expected));
  }
  for (const char* good : {"", "web", "caf\xC3\xA9", "\xE2\x82\xAC 5", "\xF0\x9F\x98\x80",
                           "0123456\xC3\xA9 over the edge of eight octets", "\xF4\x8F\xBF\xBF"}) {
    CAPTURE(good);
    CHECK(is_utf8(good));
    CHECK(to_utf8(good) == good);
  }
}

TEST_CASE("cut_text truncates at a character boundary") {
  const std::string text = "a\xC3\xA9\xF0\x9F\x98\x80z";
  const std::size_t sizes[] = {0, 1, 1, 3, 3, 3, 3, 7, 8, 8};
  for (std::size_t max = 0; max < std::size(sizes); ++max) {
    CAPTURE(max);
    CHECK(cut_text(text, max) == text.substr(0, sizes[max]));
  }
}

TEST_SUITE_END();
