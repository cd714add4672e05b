#include "host/file_access.hpp"

#include <unistd.h>

#include <doctest/doctest.h>

#include "tests/support/skip.hpp"
#include "tests/support/test_folder.hpp"

namespace muster::host {
namespace {

namespace fs = std::filesystem;

TEST_CASE("whether another user can read a file is what the kernel says") {
  if (::geteuid() != 0) return muster::testing::skip("needs root to switch users");
  const muster::testing::TestFolder folder;
  const fs::path file = folder.put("muster.toml", "");
  const auto set = [&](const fs::path& path, unsigned mode) {
    fs::permissions(path, static_cast<fs::perms>(mode));
  };
  set(folder.path(), 0755);
  set(file, 0644);
  CHECK(read_access("nobody", file) == ReadAccess::granted);
  set(file, 0600);
  CHECK(read_access("nobody", file) == ReadAccess::file_denied);
  CHECK(read_access("root", file) == ReadAccess::granted);
  set(file, 0644);
  set(folder.path(), 0750);
  CHECK(read_access("nobody", file) == ReadAccess::directory_denied);
  CHECK(read_access("nobody-of-that-name", file) == ReadAccess::granted);
}

}  // namespace
}  // namespace muster::host
