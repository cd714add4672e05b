#include "base/io/users.hpp"

#include <doctest/doctest.h>

#include "tests/support/test_folder.hpp"

namespace muster {
namespace {

TEST_CASE("users and groups are read from passwd and group files, skipping invalid lines") {
  const testing::TestFolder directory;
  const std::string passwd = directory.put("passwd",
                                           "# a comment\n\nroot:x:0:0:root:/root:/bin/sh\n+::::::\n"
                                           "bad:x:-1:0::/:\nshort:x:7\nmuster:x:990:991::/:\n");
  const std::string group = directory.put("group",
                                          "root:x:0:\nmuster:x:991:muster\nssl:x:20:www,muster\n"
                                          "musters:x:21:muster2\nadm:x:4:muster,www\n");
  const auto user = find_user("muster", passwd);
  REQUIRE(user);
  CHECK(user->id == 990);
  CHECK(groups_of(*user, group) == std::vector<gid_t>{991, 20, 4});
  const auto root = find_user(uid_t{0}, passwd);
  REQUIRE(root);
  CHECK(root->name == "root");
  CHECK(groups_of(*root, group) == std::vector<gid_t>{0});
  for (const char* name : {"bad", "short", "+", "", "muste"}) CHECK(!find_user(name, passwd));
  CHECK(!find_user("root", directory.path() / "none"));
}

}  // namespace
}  // namespace muster
