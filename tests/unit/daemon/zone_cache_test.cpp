#include "daemon/dns/zone_cache.hpp"

#include <cstddef>
#include <filesystem>
#include <iterator>

#include <doctest/doctest.h>

#include "dns/core/catalog.hpp"
#include "dns/core/names_file.hpp"
#include "tests/support/test_folder.hpp"

namespace muster::daemon {
namespace {

struct CacheFixture {
  bool save(std::string_view saved) {
    folder.put("state", std::string{saved});
    const auto bytes = std::as_bytes(std::span{saved});
    return save_zone_cache(state, bytes, {names, options}, "1.0").has_value();
  }
  bool serves(std::string_view build = "1.0") const {
    auto loaded = load_zone_cache(state, build);
    if (!loaded) return false;
    const auto file = std::make_shared<const std::vector<std::byte>>(std::move(loaded->bytes));
    return dns::read_names(file, names->shared_table(), options, loaded->state_hash) != nullptr;
  }
  /// Counts the files other than the state.
  std::ptrdiff_t files() const {
    const std::filesystem::directory_iterator all{folder.path()};
    return std::distance(begin(all), end(all)) - 1;
  }

  testing::TestFolder folder;
  std::filesystem::path state = folder.path() / "state";
  std::uint64_t options = dns::hash_of_options({});
  std::shared_ptr<const dns::ZoneSnapshot> names = dns::Catalog{{}}.snapshot();
};

TEST_CASE("the zone cache is valid for three starts of the same build with the same state") {
  CacheFixture cache;
  CHECK_FALSE(cache.serves());
  REQUIRE(cache.save("a saved state"));
  for (int start = 1; start <= 3; ++start) CHECK(cache.serves());
  CHECK_FALSE(cache.serves());
  CHECK(cache.files() == 0);

  REQUIRE(cache.save("a saved state"));
  CHECK(cache.serves());
  REQUIRE(cache.save("a saved state"));
  CHECK(cache.files() == 1);

  REQUIRE(cache.save("a saved state"));
  CHECK_FALSE(cache.serves("1.1"));

  REQUIRE(cache.save("a saved state"));
  cache.folder.put("state", "a later state that came without names");
  CHECK_FALSE(cache.serves());

  REQUIRE(cache.save("a saved state"));
  std::filesystem::remove(cache.state);
  CHECK_FALSE(cache.serves());
}

TEST_CASE("saving a state without zones removes the previous zone cache") {
  CacheFixture cache;
  REQUIRE(cache.save("a saved state"));
  cache.names = nullptr;
  CHECK(cache.files() == 1);
  REQUIRE(cache.save("another state"));
  CHECK(cache.files() == 0);
}

}  // namespace
}  // namespace muster::daemon
