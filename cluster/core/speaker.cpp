#include "cluster/core/speaker.hpp"

#include <limits>
#include <utility>

namespace muster::cluster {
namespace {

/// An agent names the tasks that ended: one that is merely missing is doubted however few it has.
HoldDownOptions strict(HoldDownOptions options) {
  options.min_weight = 1;
  return options;
}

}  // namespace

Speaker::Speaker(HoldDownOptions hold_down, AgentId agent, std::string node,
                 std::span<const RecordWrite> known, TimePoint now, WallTime wall)
    : agent_{std::move(agent)},
      node_{std::move(node)},
      editor_{{.hold_down = strict(hold_down), .vips = {}, .speaker = true}} {
  editor_.adopt_some(known, Editor::Source::unpublished);
  editor_.settle(now, wall);
}

std::vector<RecordWrite> Speaker::observe(const Observation& observation, TimePoint now,
                                          WallTime wall) {
  editor_.begin(&observation, now);
  auto writes = editor_.step(std::numeric_limits<std::size_t>::max(), now, wall);
  while (editor_.busy()) {
    for (RecordWrite& more : editor_.step(1, now, wall)) writes.push_back(std::move(more));
  }
  if (!std::exchange(spoken_, true)) {
    // Last: a reader that has this record has all of them.
    if (auto encoded = encode(SpeakerRecord{node_, false})) {
      writes.push_back({shard(), speaker_key(), std::move(*encoded)});
    }
  }
  return writes;
}

std::vector<RecordWrite> Speaker::on_timer(TimePoint now, WallTime wall) {
  return editor_.on_timer(now, wall);
}

}  // namespace muster::cluster
