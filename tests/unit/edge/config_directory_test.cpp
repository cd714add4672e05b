#include "edge/io/config_directory.hpp"

#include <filesystem>
#include <fstream>
#include <iterator>
#include <string>

#include <doctest/doctest.h>

#include "tests/support/test_folder.hpp"

namespace muster::edge {
namespace {

namespace fs = std::filesystem;

FileUpdates files_with_backends(std::size_t count) {
  FileUpdates files{true, {{std::string{kMainFile}, "global\n"}}};
  for (std::size_t i = 1; i <= count; ++i) {
    const std::string name = "http_" + std::to_string(i);
    files.texts.emplace("backends/" + name + ".cfg", backend_text(name, 1, {}, nullptr, {}));
  }
  return files;
}

std::size_t backends_on_disk(const fs::path& path) {
  return ConfigDirectory{path}.read().state.backends.size();
}

TEST_CASE(
    "config directory: many backends share a few files, which replace those of older releases") {
  const muster::testing::TestFolder folder;
  fs::create_directory(folder.path() / "backends");
  folder.put("backends/http_9999.cfg", backend_text("http_9999", 1, {}, nullptr, {}));
  ConfigDirectory directory{folder.path()};
  CHECK(directory.read().state.backends.contains("http_9999"));
  REQUIRE(directory.write(files_with_backends(3'000)).has_value());
  CHECK(backends_on_disk(folder.path()) == 3'000);
  const auto count = std::distance(fs::directory_iterator{folder.path() / "backends"}, {});
  CHECK(static_cast<std::size_t>(count) <= kBackendFiles);
  REQUIRE(directory.write(files_with_backends(2)).has_value());
  CHECK(backends_on_disk(folder.path()) == 2);
}

TEST_CASE("config directory: deleted and truncated files are restored") {
  const muster::testing::TestFolder folder;
  ConfigDirectory directory{folder.path()};
  directory.read();
  REQUIRE(directory.write(files_with_backends(5)).has_value());
  fs::remove_all(folder.path() / "backends");
  fs::resize_file(folder.path() / kMainFile, 0);
  REQUIRE(directory.repair().has_value());
  CHECK(backends_on_disk(folder.path()) == 5);
  CHECK(fs::file_size(folder.path() / kMainFile) > 0);
}

TEST_CASE("config directory: a failed write changes no file, and is completed later") {
  const muster::testing::TestFolder folder;
  ConfigDirectory directory{folder.path()};
  directory.read();
  REQUIRE(directory.write(files_with_backends(1)).has_value());
  fs::create_directory(folder.path() / "3.new");  // blocks the fourth staged file
  CHECK(!directory.write(files_with_backends(50)).has_value());
  CHECK(backends_on_disk(folder.path()) == 1);
  fs::remove(folder.path() / "3.new");
  REQUIRE(directory.repair().has_value());
  CHECK(backends_on_disk(folder.path()) == 50);
}

TEST_CASE("config directory: the last known good files of edge.d survive a restart") {
  const muster::testing::TestFolder folder;
  ConfigDirectory directory{folder.path()};
  directory.read();
  REQUIRE(directory.save_loaded_additions({{"a.cfg", "1"}, {"http.cfg", "2"}}).has_value());
  REQUIRE(directory.save_loaded_additions({{"http.cfg", "3"}}).has_value());
  CHECK(ConfigDirectory{folder.path()}.read().loaded_additions == AdditionFiles{{"http.cfg", "3"}});
}

}  // namespace
}  // namespace muster::edge
