#include <filesystem>

#include <doctest/doctest.h>

#include "edge/io/config_directory.hpp"
#include "tests/support/test_folder.hpp"

namespace muster::edge {
namespace {

TEST_CASE("of a former edge the file that HAProxy starts with is deleted, if muster wrote it") {
  const muster::testing::TestFolder folder;
  CHECK(!remove_main_file(folder.path()));
  const std::string file = folder.put("haproxy.cfg", "global\n  maxconn 10\n");
  CHECK(!remove_main_file(folder.path()));
  CHECK(std::filesystem::exists(file));
  folder.put("haproxy.cfg", main_config_text({}, {}, {}));
  CHECK(remove_main_file(folder.path()));
  CHECK(!std::filesystem::exists(file));
}

}  // namespace
}  // namespace muster::edge
