#include "base/file_text.hpp"

#include <string>
#include <string_view>

#include <doctest/doctest.h>

using namespace muster;
using namespace std::string_view_literals;

TEST_CASE("text_of_file converts UTF-16, byte-order marks and invalid bytes to UTF-8") {
  struct Row {
    std::string_view bytes;
    std::string_view text;
  };
  const Row rows[] = {
      {"", ""},
      {"a", "a"},
      {"aé", "aé"},
      {"\xEF\xBB\xBF", ""},
      {"\xEF\xBB\xBF{}", "{}"},
      {"J\xFCrgen", "J\uFFFDrgen"},
      {"\xFF\xFE", ""},
      {"\xFF\xFE{\0}\0"sv, "{}"},
      {"\xFE\xFF\0{\0}"sv, "{}"},
      {"{\0\xE9\0\x20\xAC"sv, "{\u00E9\uAC20"},
      {"\0{\x20\xAC"sv, "{€"},
      {"\xFE\xFF\xD8\x3D\xDE\x00"sv, "\U0001F600"},
      {"\xFE\xFF\xD8\x3D\0a"sv, "\uFFFDa"},
      {"\xFE\xFF\xDE\x00\0a"sv, "\uFFFDa"},
      {"\xFE\xFF\0a\0"sv, "a\uFFFD"},
      {"\xFE\xFF\xD8\x3D"sv, "\uFFFD"},
      {"\0\0"sv, "\0\0"sv},
  };
  for (const Row& row : rows) {
    CAPTURE(row.text);
    CHECK(text_of_file(row.bytes) == row.text);
  }
}
