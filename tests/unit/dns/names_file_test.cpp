#include "dns/core/names_file.hpp"

#include <memory>

#include "base/rng.hpp"
#include "dns_support.hpp"
#include "tests/support/seeds.hpp"

using namespace muster;
using namespace muster::dns;
using namespace muster::dns::testing;

TEST_SUITE_BEGIN("dns/names_file");

namespace {

constexpr std::uint64_t kState = 7;

std::shared_ptr<const ZoneSnapshot> build_snapshot(std::size_t tasks, CatalogOptions options = {}) {
  options.hash_seed = 3;
  Catalog catalog{std::move(options)};
  ClusterDelta delta;
  delta.complete = true;
  for (std::size_t i = 0; i < tasks; ++i) {
    const std::string number = std::to_string(i);
    Task task = make_task("web" + number + "." + number, "web" + std::to_string(i / 3));
    delta.tasks.push_back({nullptr, std::make_shared<const Task>(std::move(task))});
  }
  return catalog.apply(delta);
}

Bytes serialize_zones(const std::shared_ptr<const ZoneSnapshot>& names) {
  NamesWriter writer{names, hash_of_options({}), kState};
  Bytes out;
  for (auto piece = writer.next(); !piece.empty(); piece = writer.next()) {
    out.insert(out.end(), piece.begin(), piece.end());
  }
  return out;
}

std::shared_ptr<const ZoneSnapshot> read(Bytes file, const ZoneSnapshot& like,
                                         std::uint64_t options = hash_of_options({}),
                                         std::uint64_t state = kState) {
  return read_names(std::make_shared<const Bytes>(std::move(file)), like.shared_table(), options,
                    state);
}

}  // namespace

TEST_CASE("a zone snapshot round-trips through the cache file") {
  for (const std::size_t tasks : {std::size_t{0}, std::size_t{3}, std::size_t{5'000}}) {
    CAPTURE(tasks);
    const auto names = build_snapshot(tasks);
    const auto loaded = read(serialize_zones(names), *names);
    REQUIRE(loaded != nullptr);
    CHECK(loaded->complete());
    CHECK(loaded->size() == names->size());
    CHECK(loaded->serial() == names->serial());
    std::size_t found = 0;
    names->for_each([&](const NodeView node) {
      std::string padded{node.name()};
      const std::size_t size = padded.size();
      padded.append(8, '\0');
      const std::byte* const same = loaded->find(padded.data(), size);
      if (same == nullptr || NodeView{same}.zone() != node.zone()) return;
      std::size_t records = 0;
      node.each_set([&](const RecordSet& set) { records += set.rows(); });
      NodeView{same}.each_set([&](const RecordSet& set) { records -= set.rows(); });
      found += records == 0 ? 1 : 0;
    });
    CHECK(found == names->size());
  }
}

TEST_CASE("a truncated or corrupt cache file is rejected") {
  const auto names = build_snapshot(20);
  const Bytes file = serialize_zones(names);
  muster::testing::for_each_seed(50, [&](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Rng rng{seed};
    Bytes truncated_file = file;
    truncated_file.resize(rng.below(file.size()));
    CHECK(read(std::move(truncated_file), *names) == nullptr);
    Bytes changed = file;
    changed[rng.below(file.size())] ^= std::byte{1} << rng.below(8);
    CHECK(read(std::move(changed), *names) == nullptr);
  });
  Bytes longer = file;
  longer.resize(file.size() + 8);
  CHECK(read(std::move(longer), *names) == nullptr);
  CHECK(read({}, *names) == nullptr);
}

TEST_CASE("a cache file for another state or other options is rejected") {
  const auto names = build_snapshot(20);
  const Bytes file = serialize_zones(names);
  CHECK(read(file, *names) != nullptr);
  CHECK(read(file, *names, hash_of_options({}), kState + 1) == nullptr);
  CatalogOptions all[5];
  all[0].domain = "example";
  all[1].healthy_only = true;
  all[2].node_addresses = {ip("10.0.0.1")};
  all[3].public_addresses = {ip("10.0.0.1")};
  all[4].cnames = {{"a.mesos", "b.mesos"}};
  for (const CatalogOptions& options : all) {
    CHECK(read(file, *names, hash_of_options(options)) == nullptr);
  }
  CatalogOptions same;  // differs only in values that change at every start
  same.hash_seed = 99;
  same.first_serial = 99;
  CHECK(hash_of_options(same) == hash_of_options({}));
}

TEST_SUITE_END();
