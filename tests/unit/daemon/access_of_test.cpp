#include <unistd.h>

#include <doctest/doctest.h>

#include "host/file_access.hpp"
#include "tests/support/skip.hpp"
#include "tests/support/test_folder.hpp"

namespace muster::daemon {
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
  CHECK(access_of("nobody", file) == Access::granted);
  set(file, 0600);
  CHECK(access_of("nobody", file) == Access::no_file);
  CHECK(access_of("root", file) == Access::granted);
  set(file, 0644);
  set(folder.path(), 0750);
  CHECK(access_of("nobody", file) == Access::no_folder);
  CHECK(access_of("nobody-of-that-name", file) == Access::granted);
}

}  // namespace
}  // namespace muster::daemon
