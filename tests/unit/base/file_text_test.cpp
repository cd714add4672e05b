#include "base/file_text.hpp"

#include <string>
#include <string_view>

#include <doctest/doctest.h>

using namespace muster;
using namespace std::string_view_literals;

TEST_CASE("text_of_file accepts UTF-8 with or without a byte order mark") {
  for (const std::string text : {"", "a", "aé\r\n\r\n\uFFFD"}) {
    CAPTURE(text);
    CHECK(*text_of_file(text) == text);
    CHECK(*text_of_file("\xEF\xBB\xBF" + text) == text);
  }
}

TEST_CASE("text_of_file rejects other encodings, and gives the line and the fix") {
  struct Row {
    std::string_view bytes;
    std::string_view location;
  };
  const Row rows[] = {
      {"\xFF\xFE{\0}\0"sv, "line 1 "},    {"\xFE\xFF\0{\0}"sv, "line 1 "},
      {"{\0\n\0}\0"sv, "line 1 "},        {"é\nJ\xFCrgen\n", "line 2 "},
      {"a\r\n\r\n\0\n\xFF"sv, "line 3 "}, {"a\n\xC3", "line 2 "},
  };
  for (const Row& row : rows) {
    CAPTURE(row.bytes);
    const auto text = text_of_file(row.bytes);
    REQUIRE_FALSE(text.has_value());
    CHECK(text.error().starts_with(row.location));
    CHECK(text.error().contains("iconv"));
  }
}
