#include <cstddef>
#include <filesystem>
#include <iterator>

#include <doctest/doctest.h>

#include "daemon/dns/zone_cache.hpp"
#include "dns/core/catalog.hpp"
#include "dns/core/names_file.hpp"
#include "tests/support/test_folder.hpp"

namespace muster::daemon {
namespace {

struct Kept {
  bool keep(std::string_view saved) {
    folder.put("state", std::string{saved});
    const auto octets = std::as_bytes(std::span{saved});
    return keep_names(state, octets, {names, options}, "1.0").has_value();
  }
  bool serves(std::string_view build = "1.0") const {
    auto taken = take_names(state, build);
    if (!taken) return false;
    const auto file = std::make_shared<const std::vector<std::byte>>(std::move(taken->file));
    return dns::read_names(file, names->shared_table(), options, taken->state) != nullptr;
  }
  /// Beside the state.
  std::ptrdiff_t files() const {
    const std::filesystem::directory_iterator all{folder.path()};
    return std::distance(begin(all), end(all)) - 1;
  }

  testing::TestFolder folder;
  std::filesystem::path state = folder.path() / "state";
  std::uint64_t options = dns::hash_of_options({});
  std::shared_ptr<const dns::ZoneSnapshot> names = dns::Catalog{{}}.snapshot();
};

TEST_CASE("names are good for three starts, of the state that they were kept with") {
  Kept kept;
  CHECK_FALSE(kept.serves());
  REQUIRE(kept.keep("a saved state"));
  for (int start = 1; start <= 3; ++start) CHECK(kept.serves());
  CHECK_FALSE(kept.serves());
  CHECK(kept.files() == 0);

  REQUIRE(kept.keep("a saved state"));
  CHECK(kept.serves());
  REQUIRE(kept.keep("a saved state"));
  CHECK(kept.files() == 1);

  REQUIRE(kept.keep("a saved state"));
  CHECK_FALSE(kept.serves("1.1"));

  REQUIRE(kept.keep("a saved state"));
  kept.folder.put("state", "a later state that came without names");
  CHECK_FALSE(kept.serves());

  REQUIRE(kept.keep("a saved state"));
  std::filesystem::remove(kept.state);
  CHECK_FALSE(kept.serves());
}

TEST_CASE("a state whose names are not known leaves no file of others") {
  Kept kept;
  REQUIRE(kept.keep("a saved state"));
  kept.names = nullptr;
  CHECK(kept.files() == 1);
  REQUIRE(kept.keep("another state"));
  CHECK(kept.files() == 0);
}

}  // namespace
}  // namespace muster::daemon
