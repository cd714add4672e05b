#include "base/shown_text.hpp"

#include <string_view>

#include <doctest/doctest.h>

using namespace muster;

TEST_CASE("shown_character reports the code point, length, safety and width") {
  struct Row {
    std::string_view text;
    char32_t code;
    std::size_t bytes;
    bool plain;
    unsigned columns;
  };
  const Row rows[] = {
      {"a", U'a', 1, true, 1},           {"\x1b[2J", 0x1B, 1, false, 1},
      {"\u009F", 0x9F, 2, false, 1},     {"ß", 0xDF, 2, true, 1},
      {"\u202E", 0x202E, 3, false, 1},   {"\u200D", 0x200D, 3, false, 1},
      {"€", 0x20AC, 3, true, 1},         {"世", 0x4E16, 3, true, 2},
      {"\u0301", 0x301, 2, true, 0},     {"\U0001F600", 0x1F600, 4, true, 2},
      {"\xE9", 0xFFFD, 1, false, 1},     {"\xE2\x82", 0xFFFD, 1, false, 1},
      {"\xC0\xAF", 0xFFFD, 1, false, 1},
  };
  for (const Row& row : rows) {
    CAPTURE(row.text);
    const ShownCharacter found = shown_character(row.text);
    CHECK(found.code == row.code);
    CHECK(found.octets == row.bytes);
    CHECK(found.plain == row.plain);
    CHECK(found.columns == row.columns);
  }
}
