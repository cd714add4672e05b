#include "dns/core/zone_changes.hpp"

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include <doctest/doctest.h>

#include "dns/core/name.hpp"
#include "dns/core/name_hash.hpp"
#include "dns/core/types.hpp"

using namespace muster;
using namespace muster::dns;

TEST_SUITE_BEGIN("dns/zone_changes");

TEST_CASE("dns/zone_changes: name_hash is the same for padded and unpadded names") {
  constexpr std::uint64_t kSeed = 17;
  for (std::size_t size = 1; size <= Name::kMaxWireSize; ++size) {
    std::vector<char> name(size);  // exactly sized, so that ASan detects an overread
    for (std::size_t at = 0; at < size; ++at) name[at] = static_cast<char>(0xFF - at * 7);
    std::string padded{name.begin(), name.end()};
    padded.append(7, '\0');
    CAPTURE(size);
    CHECK(name_hash(kSeed, {name.data(), size}) == name_hash(kSeed, padded.data(), size));
  }
}

TEST_CASE("dns/zone_changes: trim frees the memory of a large batch") {
  const std::string name{"\3one\0", 5};
  ZoneChanges changes;
  for (int i = 0; i < 10'000; ++i) changes.add({name, type::kA, "1111"}, {.key = 1, .count = 1});
  changes.clear();
  changes.trim();
  CHECK(changes.parts().front().allocated_bytes() == ZoneChanges::Part{}.allocated_bytes());
}

TEST_CASE("dns/zone_changes: changes share an owner's text only if the names are equal") {
  const std::string one{"\3one\0", 5};
  const std::string two{"\3two\0", 5};
  ZoneChanges changes;
  changes.add({one, type::kA, "1111"}, {.key = 1, .count = 1});
  changes.add({two, type::kA, "2222"}, {.key = 1, .count = 1});
  changes.add({one, type::kA, "3333"}, {.key = 1, .count = 1});
  const ZoneChanges::Part& part = changes.parts().front();
  const std::vector<ZoneChange>& all = part.all();
  REQUIRE(all.size() == 3);
  CHECK(all[0].name_at == all[2].name_at);
  CHECK(part.same_owner(all[0], all[2]));
  CHECK_FALSE(part.same_owner(all[0], all[1]));
  std::string contents;
  for (const ZoneChange& change : all)
    contents.append(part.owner(change)).append(part.payload(change));
  CHECK(contents == one + "1111" + two + "2222" + one + "3333");
}

TEST_SUITE_END();
