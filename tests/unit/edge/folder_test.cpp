#include <filesystem>

#include <doctest/doctest.h>

#include "edge/io/config_directory.hpp"
#include "tests/support/test_folder.hpp"

namespace muster::edge {
namespace {

TEST_CASE("remove_main_file deletes haproxy.cfg only if muster wrote it") {
  const muster::testing::TestFolder directory;
  CHECK(!remove_main_file(directory.path()));
  const std::string file = directory.put("haproxy.cfg", "global\n  maxconn 10\n");
  CHECK(!remove_main_file(directory.path()));
  CHECK(std::filesystem::exists(file));
  directory.put("haproxy.cfg", main_config_text({}, {}, {}));
  CHECK(remove_main_file(directory.path()));
  CHECK(!std::filesystem::exists(file));
}

}  // namespace
}  // namespace muster::edge
