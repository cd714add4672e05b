#include "edge/io/haproxy_user.hpp"

#include <filesystem>
#include <unistd.h>

#include <doctest/doctest.h>

#include "tests/support/test_folder.hpp"

namespace muster::edge {
namespace {

namespace fs = std::filesystem;
using fs::perms;

constexpr perms kForAll{0755};
constexpr perms kForGroup{0750};

TEST_CASE("HAProxy's file access follows its user's permissions") {
  const muster::testing::TestFolder directory;
  const std::string file = directory.put("503.http", "x");
  const HaproxyUser stranger{::getuid() + 7, {::getgid() + 7}};
  const HaproxyUser member{::getuid() + 7, {::getgid() + 7, ::getgid()}};
  const HaproxyUser owner{::getuid(), {}};
  const auto set = [&](perms directory_mode, perms file_mode) {
    fs::permissions(directory.path(), directory_mode);
    fs::permissions(file, file_mode);
  };
  set(kForAll, perms{0644});
  CHECK(permissions_of(stranger, "/edge").can_read(file));
  CHECK(!permissions_of(stranger, "/edge").can_create(file));
  CHECK(permissions_of(owner, "/edge").can_create(file));
  set(kForAll, perms{0640});
  CHECK(!permissions_of(stranger, "/edge").can_read(file));
  CHECK(permissions_of(member, "/edge").can_read(file));
  set(kForGroup, perms{0644});
  CHECK(!permissions_of(stranger, "/edge").can_read(file));
  CHECK(permissions_of(member, "/edge").can_read(file));
  CHECK(permissions_of(owner, "/edge").can_read(file));
}

TEST_CASE("HAProxy can read only its dedicated directories among muster's") {
  // No installation has these directories. The permissions of existing files would apply, too.
  const HaproxyPermissions reach = permissions_of(HaproxyUser{1, {1}}, "/var/lib/muster/unused");
  CHECK(!reach.can_change_user);
  CHECK(!reach.can_read("/etc/muster/edge.d/503.http"));
  CHECK(!reach.can_read("/etc//muster/"));
  CHECK(!reach.can_read("/var/lib/muster/state"));
  CHECK(reach.can_read("/var/lib/muster/unused/apps.map"));
  CHECK(reach.can_read("/var/lib/muster-unused/crt-list"));
  CHECK(reach.can_read("/a/path/of/a/url"));
  CHECK(!reach.can_create("/no/such/folder/admin.sock"));
}

TEST_CASE("an HAProxy that runs as muster's user has muster's read access") {
  const HaproxyPermissions reach = permissions_of(std::nullopt, "/var/lib/muster/edge");
  CHECK(reach.can_read("/etc/muster/edge.d/503.http"));
  CHECK(!reach.can_create("/no/such/folder/admin.sock"));
}

}  // namespace
}  // namespace muster::edge
