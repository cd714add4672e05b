#include "lb/io/kernel/removed_slots.hpp"

#include <vector>

#include <doctest/doctest.h>

#include "lb/io/connections.hpp"
#include "tests/support/lb_samples.hpp"

namespace muster::lb {
namespace {

SlotCount slot_count(std::uint64_t connections) {
  return {testing::tcp("11.0.0.1:80"), 0, testing::at("10.0.0.1:1"), connections};
}

TEST_CASE("the connections of a removed slot are counted exactly once") {
  struct Read {
    std::vector<std::uint64_t> live;
    std::vector<std::uint64_t> removed;
  };
  struct Case {
    const char* name;
    std::vector<Read> reads;
    std::uint64_t total;
  };
  const std::vector<Case> cases{
      {"never read", {{{}, {7}}}, 7},
      {"read before", {{{5}, {}}, {{}, {7}}, {{}, {}}}, 7},
      {"removed during the read", {{{5}, {}}, {{6}, {7}}, {{}, {}}}, 7},
      {"recreated with a higher count", {{{5}, {}}, {{9}, {7}}, {{9}, {}}}, 16},
      {"removed twice between reads", {{{5}, {}}, {{}, {7, 2}}}, 9},
  };
  for (const Case& row : cases) {
    CAPTURE(row.name);
    ConnectionCounter counter;
    std::uint64_t total = 0;
    for (const Read& read : row.reads) {
      RemovedSlots removed;
      for (const std::uint64_t count : read.removed) removed.add(slot_count(count));
      std::vector<SlotCount> live;
      live.reserve(read.live.size());
      for (const std::uint64_t count : read.live) live.push_back(slot_count(count));
      total = counter.update(live, removed.take())->vips.at(slot_count(0).vip).connections;
    }
    CHECK(total == row.total);
  }
}

TEST_CASE("a VIP that disappears while its only task is replaced keeps its total") {
  const Vip vip = slot_count(0).vip;
  ConnectionCounter counter;
  counter.begin(KernelState{});
  CHECK(counter.update(KernelState{}, {slot_count(7)})->vips.empty());
  CHECK(counter.update(std::vector{slot_count(2)})->vips.at(vip).connections == 9);
}

}  // namespace
}  // namespace muster::lb
