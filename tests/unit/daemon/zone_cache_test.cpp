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
    directory.put("state", std::string{saved});
    const auto bytes = std::as_bytes(std::span{saved});
    return save_zone_cache(state, bytes, {names, options}, "1.0").has_value();
  }
  bool is_usable(std::string_view build = "1.0") const {
    auto loaded = load_zone_cache(state, build);
    if (!loaded) return false;
    const auto file = std::make_shared<const std::vector<std::byte>>(std::move(loaded->bytes));
    return dns::read_names(file, names->shared_table(), options, loaded->state_hash) != nullptr;
  }
  /// Counts the files other than the state.
  std::ptrdiff_t files() const {
    const std::filesystem::directory_iterator all{directory.path()};
    return std::distance(begin(all), end(all)) - 1;
  }

  testing::TestFolder directory;
  std::filesystem::path state = directory.path() / "state";
  std::uint64_t options = dns::hash_of_options({});
  std::shared_ptr<const dns::ZoneSnapshot> names = dns::Catalog{{}}.snapshot();
};

TEST_CASE("the zone cache is valid for three starts of the same build with the same state") {
  CacheFixture cache;
  CHECK_FALSE(cache.is_usable());
  REQUIRE(cache.save("a saved state"));
  for (int start = 1; start <= 3; ++start) CHECK(cache.is_usable());
  CHECK_FALSE(cache.is_usable());
  CHECK(cache.files() == 0);

  REQUIRE(cache.save("a saved state"));
  CHECK(cache.is_usable());
  REQUIRE(cache.save("a saved state"));
  CHECK(cache.files() == 1);

  REQUIRE(cache.save("a saved state"));
  CHECK_FALSE(cache.is_usable("1.1"));

  REQUIRE(cache.save("a saved state"));
  cache.directory.put("state", "a later state that came without names");
  CHECK_FALSE(cache.is_usable());

  REQUIRE(cache.save("a saved state"));
  std::filesystem::remove(cache.state);
  CHECK_FALSE(cache.is_usable());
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
