#include "tests/support/golden.hpp"

#include <cstdlib>
#include <fstream>
#include <sstream>

#include <doctest/doctest.h>

#include "tests/support/source_dir.hpp"

namespace muster::testing {

void check_golden(const std::string& name, const std::string& actual) {
  const std::string path = std::string{source_dir()} + "/tests/golden/" + name + ".txt";
  if (std::getenv("MUSTER_UPDATE_GOLDEN") != nullptr) std::ofstream{path} << actual;

  INFO("If the change is intended, rerun the test with MUSTER_UPDATE_GOLDEN=1.");
  std::ifstream expected_lines{path};
  REQUIRE_MESSAGE(expected_lines.is_open(), "cannot read ", path);
  std::istringstream actual_lines{actual};
  for (int number = 1; expected_lines || actual_lines; ++number) {
    std::string expected_line;
    std::string actual_line;
    if (!std::getline(expected_lines, expected_line)) expected_line = "(end of text)";
    if (!std::getline(actual_lines, actual_line)) actual_line = "(end of text)";
    REQUIRE_MESSAGE(actual_line == expected_line, path, ":", number);
  }
}

}  // namespace muster::testing
