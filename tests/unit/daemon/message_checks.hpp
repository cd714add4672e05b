#pragma once

#include <string>
#include <string_view>
#include <vector>

#include <doctest/doctest.h>

namespace muster::testing {

/// Asserts that `message` contains each of `identifiers`, such as keys, paths and addresses.
inline void check_mentions(std::string_view message, const std::vector<std::string>& identifiers) {
  const std::string text{message};
  for (const std::string& identifier : identifiers) {
    CHECK_MESSAGE(text.contains(identifier), identifier, " is not in: ", text);
  }
}

}  // namespace muster::testing
