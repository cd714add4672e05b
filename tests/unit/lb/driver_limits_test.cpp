#include "lb/core/driver_limits.hpp"

#include <fstream>
#include <iterator>
#include <string>
#include <utility>

#include <doctest/doctest.h>

#include "tests/support/source_dir.hpp"

namespace muster::lb {
namespace {

TEST_CASE("the manual's table of driver features is generated from the drivers' limits") {
  std::string table = "| Feature |";
  for (const DriverLimits& limits : kDriverLimits) table += " " + std::string{limits.driver} + " |";
  table += "\n|---|---|---|---|\n";
  for (const auto& [feature, limit] :
       {std::pair{"Failover within one `connect()`", &DriverLimits::syn_failover},
        std::pair{"`least_connections`", &DriverLimits::least_connections},
        std::pair{"Direct return", &DriverLimits::direct_return},
        std::pair{"Responses over 60 s after a half-close", &DriverLimits::late_responses}}) {
    table += std::string{"| "} + feature + " |";
    for (const DriverLimits& limits : kDriverLimits) {
      table += (limits.*limit).empty() ? " Yes |" : " No |";
    }
    table += '\n';
  }
  static_assert(sizeof(DriverLimits) == 5 * sizeof(std::string_view), "add the new limit above");
  std::ifstream file{std::string{testing::source_dir()} + "/docs/reference/data-plane.md"};
  const std::string page{std::istreambuf_iterator<char>{file}, {}};
  CHECK_MESSAGE(page.contains(table), "data-plane.md must contain:\n" << table);
}

}  // namespace
}  // namespace muster::lb
