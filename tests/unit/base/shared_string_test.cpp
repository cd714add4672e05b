#include "base/shared_string.hpp"

#include <optional>
#include <string>

#include <doctest/doctest.h>

using namespace muster;

TEST_CASE("base: copies of a SharedString share the text, which outlives the original") {
  const std::string text(100, 'x');
  std::optional<SharedString> original{text};
  const SharedString copy = *original;
  SharedString assigned{"other"};
  assigned = *original;
  CHECK(&copy.str() == &original->str());
  CHECK(&assigned.str() == &original->str());
  original.reset();
  assigned = {};
  CHECK(copy.str() == text);
}

TEST_CASE("base: SharedString compares by content") {
  CHECK(SharedString{""}.empty());
  CHECK(SharedString{}.str().empty());
  CHECK(SharedString{""} == SharedString{});
  CHECK(SharedString{"a"} == SharedString{"a"});
  CHECK(SharedString{} < SharedString{"a"});
  CHECK(SharedString{"a"} < SharedString{"b"});
}
