#include "host/sandbox.hpp"

#include <array>
#include <filesystem>
#include <fstream>
#include <string>
#include <unistd.h>
#include <vector>

#include <doctest/doctest.h>

#include "base/rng.hpp"
#include "tests/support/seeds.hpp"

namespace muster::host {
namespace {

namespace fs = std::filesystem;

constexpr const char* kUnit =
    "[Service]\nExecStart=/usr/bin/muster agent --config /etc/muster/muster.toml\n"
    "ProtectSystem=strict\nProtectHome=yes\nPrivateTmp=yes\nStateDirectory=muster\n"
    "RuntimeDirectory=muster\n";

/// Returns the name of the setting that forbids the access, or an empty string.
std::string denying_setting(const Sandbox& sandbox, const fs::path& path, PathAccess access) {
  const std::string denial = sandbox.denial(path, access);
  return denial.substr(0, denial.find('='));
}

Sandbox sandbox_with(const std::string& drop_in) {
  Sandbox sandbox{"muster.service"};
  sandbox.apply(kUnit);
  sandbox.apply(drop_in);
  return sandbox;
}

struct UnitRoot {
  ~UnitRoot() { fs::remove_all(path); }
  void write(const fs::path& file, const std::string& text) const {
    fs::create_directories((path / file).parent_path());
    std::ofstream{path / file} << text;
  }
  fs::path path = fs::temp_directory_path() / ("sandbox_test_" + std::to_string(::getpid()));
};

TEST_CASE("sandbox: the setting that forbids a path is identified") {
  constexpr auto kRead = PathAccess::read;
  constexpr auto kWrite = PathAccess::write;
  struct Row {
    std::string drop_in, path;
    PathAccess access;
    std::string setting;
  };
  const std::vector<Row> rows{
      {"", "/etc/muster/key", kRead, ""},
      {"", "/home/deploy/key", kRead, "ProtectHome"},
      {"", "/etc/../root/key", kRead, "ProtectHome"},
      {"", "/homework/key", kRead, ""},
      {"", "/var/tmp/key", kRead, "PrivateTmp"},
      {"", "/srv/muster", kWrite, "ProtectSystem"},
      {"", "/var/lib/muster/", kWrite, ""},
      {"", "/var/lib/muster2", kWrite, "ProtectSystem"},
      {"ReadWritePaths=-/srv/muster/", "/srv/muster/edge", kWrite, ""},
      {"ReadWritePaths=/a \\\n# comment\n \"/srv/b c\"", "/srv/b c", kWrite, ""},
      {"ReadWritePaths=/srv\nReadWritePaths=", "/srv/muster", kWrite, "ProtectSystem"},
      {"ReadWriteDirectories=%S/other", "/var/lib/other", kWrite, ""},
      {"[Unit]\nReadWritePaths=/srv", "/srv/muster", kWrite, "ProtectSystem"},
      {"ReadWritePaths=/home/deploy", "/home/deploy", kWrite, "ProtectHome"},
      {"ReadWritePaths=/srv\nReadOnlyPaths=/srv/muster", "/srv/muster", kWrite, "ReadOnlyPaths"},
      {"ProtectHome=read-only", "/home/deploy/key", kRead, ""},
      {"ProtectHome=read-only", "/home/deploy", kWrite, "ProtectHome"},
      {"ProtectHome=no", "/home/deploy", kWrite, ""},
      {"ProtectHome=tmpfs\nBindReadOnlyPaths=/home/deploy", "/home/deploy/key", kRead, ""},
      {"BindPaths=/srv/keys:/tmp/keys", "/tmp/keys/key", kWrite, ""},
      {"ProtectSystem=full", "/srv/muster", kWrite, ""},
      {"ProtectSystem=full", "/etc/muster", kWrite, "ProtectSystem"},
      {"InaccessiblePaths=/opt", "/opt/key", kRead, "InaccessiblePaths"},
  };
  for (const Row& row : rows) {
    CAPTURE(row.drop_in);
    CAPTURE(row.path);
    const Sandbox sandbox = sandbox_with("[Service]\n" + row.drop_in);
    CHECK(denying_setting(sandbox, row.path, row.access) == row.setting);
  }
}

TEST_CASE("sandbox: a symbolic link and its target must both be visible") {
  const UnitRoot root;
  root.write("hidden/key", "");
  root.write("open/key", "");
  fs::create_directory_symlink("../hidden", root.path / "open/inward");
  fs::create_symlink(root.path / "open/key", root.path / "hidden/outward");
  fs::create_symlink("loop", root.path / "open/loop");
  Sandbox sandbox{"muster.service"};
  sandbox.apply("[Service]\nInaccessiblePaths=" + (root.path / "hidden").string());
  CHECK(sandbox.denial(root.path / "open/key", PathAccess::read).empty());
  CHECK(sandbox.denial(root.path / "open/loop", PathAccess::read).empty());
  CHECK_FALSE(sandbox.denial(root.path / "open/inward/key", PathAccess::read).empty());
  CHECK_FALSE(sandbox.denial(root.path / "hidden/outward", PathAccess::read).empty());
}

TEST_CASE("sandbox: drop-ins apply in the order of their names, and /etc overrides /lib") {
  const UnitRoot root;
  CHECK_FALSE(Sandbox::of_unit("muster.service", root.path));
  root.write("lib/systemd/system/muster.service", kUnit);
  root.write("lib/systemd/system/muster.service.d/a.conf", "[Service]\nPrivateTmp=no\n");
  root.write("etc/systemd/system/muster.service.d/a.conf", "[Service]\nProtectHome=tmpfs\n");
  root.write("run/systemd/system/muster.service.d/b.conf", "[Service]\nProtectHome=no\n");
  root.write("etc/systemd/system/muster.service.d/c.conf.bak", "[Service]\nProtectSystem=no\n");
  const auto sandbox = Sandbox::of_unit("muster.service", root.path);
  REQUIRE(sandbox);
  CHECK(denying_setting(*sandbox, "/home/key", PathAccess::read).empty());
  CHECK(denying_setting(*sandbox, "/tmp/key", PathAccess::read) == "PrivateTmp");
  CHECK(denying_setting(*sandbox, "/srv", PathAccess::write) == "ProtectSystem");
  CHECK(sandbox->is_on_command_line("/etc/muster/./muster.toml"));
  CHECK_FALSE(sandbox->is_on_command_line("/etc/muster/new.toml"));
}

TEST_CASE("sandbox: a byte order mark, line endings, spaces and comments change nothing") {
  const std::array<std::array<std::string, 2>, 5> settings{{{"ProtectHome", "read-only"},
                                                            {"ReadWritePaths", "/srv"},
                                                            {"ReadWritePaths", ""},
                                                            {"PrivateTmp", "no"},
                                                            {"ProtectSystem", "full"}}};
  testing::for_each_seed(50, [&](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Rng rng{seed};
    const auto maybe = [&rng](const char* text) -> std::string {
      return rng.below(2) == 0 ? text : "";
    };
    std::string clean = "[Service]\n";
    std::string untidy = maybe("\xEF\xBB\xBF") + "[Service]\r\n";
    for (int line = 0; line < 4; ++line) {
      const auto& [key, value] = settings.at(rng.below(settings.size()));
      clean.append(key).append("=").append(value).append("\n");
      for (const std::string& part : {maybe("; ProtectHome=no\n"), maybe("\t"), key, maybe(" "),
                                      "=" + maybe(" \\\r\n"), value, maybe(" \r") + '\n'}) {
        untidy += part;
      }
    }
    for (const char* const path : {"/home/a", "/srv/a", "/tmp/a", "/etc/a"}) {
      CHECK(sandbox_with(untidy).denial(path, PathAccess::write) ==
            sandbox_with(clean).denial(path, PathAccess::write));
    }
  });
}

}  // namespace
}  // namespace muster::host
