#include "host/file_access.hpp"

#include <unistd.h>

#include <doctest/doctest.h>

#include "tests/support/skip.hpp"
#include "tests/support/test_folder.hpp"

namespace muster::host {
namespace {

namespace fs = std::filesystem;

TEST_CASE("read_access reports whether the file or its directory denies another user") {
  if (::geteuid() != 0) return muster::testing::skip("needs root to switch users");
  const muster::testing::TestFolder directory;
  const fs::path file = directory.put("muster.toml", "");
  const auto set_mode = [&](const fs::path& path, unsigned mode) {
    fs::permissions(path, static_cast<fs::perms>(mode));
  };
  set_mode(directory.path(), 0755);
  set_mode(file, 0644);
  CHECK(read_access("nobody", file) == ReadAccess::granted);
  set_mode(file, 0600);
  CHECK(read_access("nobody", file) == ReadAccess::file_denied);
  CHECK(read_access("root", file) == ReadAccess::granted);
  set_mode(file, 0644);
  set_mode(directory.path(), 0750);
  CHECK(read_access("nobody", file) == ReadAccess::directory_denied);
  CHECK(read_access("no-such-user", file) == ReadAccess::granted);
}

}  // namespace
}  // namespace muster::host
