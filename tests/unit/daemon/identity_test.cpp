#include "daemon/gossip/identity.hpp"

#include <filesystem>
#include <fstream>
#include <iterator>

#include <doctest/doctest.h>

#include "base/io/state_file.hpp"
#include "tests/support/test_folder.hpp"

namespace muster::daemon {
namespace {

namespace fs = std::filesystem;

struct Folder {
  void put(const std::string& text) const { folder.put("node", text); }
  const testing::TestFolder folder;
  const fs::path& path = folder.path();
};

/// As a start does.
FoundIdentity live(const fs::path& folder) {
  const FoundIdentity found = load_identity(folder);
  REQUIRE(store_identity(folder, found.identity));
  return found;
}

TEST_CASE("a node remembers who it is, and each start is a later life") {
  const Folder folder;
  const FoundIdentity first = live(folder.path);
  const FoundIdentity second = live(folder.path);
  CHECK(first.problem == "");
  CHECK(second.problem == "");
  CHECK(first.identity.id.str().size() == 36);
  CHECK(second.identity.id == first.identity.id);
  CHECK(second.identity.epoch > first.identity.epoch);
}

TEST_CASE("an epoch ahead of the clock is not gone back from") {
  const Folder folder;
  folder.put("id 11637ccf-01a7-4193-866b-25e410f436a5\nepoch 4100000000\n");
  const FoundIdentity found = live(folder.path);
  CHECK(found.problem == "");
  CHECK(found.identity.epoch == 4'100'000'001);
}

TEST_CASE("a node that has no epoch left is a new one") {
  const Folder folder;
  folder.put("id 11637ccf-01a7-4193-866b-25e410f436a5\nepoch 4294901758\n");
  CHECK(live(folder.path).identity.epoch == 4'294'901'759);
  const FoundIdentity found = live(folder.path);
  CHECK(found.identity.id != NodeId{"11637ccf-01a7-4193-866b-25e410f436a5"});
  CHECK(found.identity.epoch < 4'200'000'000);
  CHECK(found.problem.find((folder.path / "node").string()) != std::string::npos);
  CHECK(live(folder.path).identity.id == found.identity.id);
}

TEST_CASE("a damaged identity makes a new node, says so once, and is replaced") {
  for (const std::string text : {"", "id ", "id 1 epoch 2", "\xff\xfe\x01",
                                 "id 11637ccf-01a7-4193-866b-25e410f436a5\nepoch x\n",
                                 "id 11637ccf-01X7-4193-866b-25e410f436a5\nepoch 7\n",
                                 "id 11637ccf-01a7-4193-866b-25e410f436a5\nepoch 7\ncheck 7\n",
                                 "id 11637ccf-01a7-4193-866b-25e410f436a5\nepoch 7\nche"}) {
    CAPTURE(text);
    const Folder folder;
    folder.put(text);
    const FoundIdentity found = live(folder.path);
    CHECK(found.problem.find((folder.path / "node").string()) != std::string::npos);
    CHECK(found.identity.id.str().size() == 36);
    CHECK(live(folder.path).problem == "");
    CHECK(live(folder.path).identity.id == found.identity.id);
  }
}

TEST_CASE("no octet that changes makes another node of this one, or a later life of it") {
  const Folder folder;
  const Identity own = live(folder.path).identity;
  std::ifstream in{folder.path / "node"};
  const std::string whole{std::istreambuf_iterator<char>{in}, {}};
  for (std::size_t at = 0; at < whole.size(); ++at) {
    for (const char other : {'X', '0', '9', 'a', ' ', '\n', '\0'}) {
      if (whole[at] == other) continue;
      CAPTURE(at);
      CAPTURE(other);
      std::string text = whole;
      text[at] = other;
      const Folder damaged;
      damaged.put(text);
      const FoundIdentity found = live(damaged.path);
      if (found.problem.empty()) {  // white space for white space
        CHECK(found.identity.id == own.id);
        CHECK(found.identity.epoch > own.epoch);
      } else {
        CHECK(found.identity.id != own.id);
        CHECK(found.identity.id.str().size() == 36);
      }
    }
  }
}

TEST_CASE("a disk that takes nothing costs the memory of this life, not the service") {
  const Folder folder;
  fs::create_directory(folder.path / "node");  // neither read nor replaced, also by root
  const FoundIdentity found = load_identity(folder.path);
  CHECK(found.identity.id.str().size() == 36);
  const auto read_error = read_file(folder.path / "node", 1);
  REQUIRE_FALSE(read_error.has_value());
  CHECK(found.problem.find((folder.path / "node").string() + ": " + read_error.error().message()) !=
        std::string::npos);
  CHECK_FALSE(store_identity(folder.path, found.identity));
  const FoundIdentity nowhere = load_identity(folder.path / "not" / "there");
  CHECK(nowhere.identity.id.str().size() == 36);
  CHECK_FALSE(store_identity(folder.path / "not" / "there", nowhere.identity));
}

}  // namespace
}  // namespace muster::daemon
