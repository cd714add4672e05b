#pragma once

#include <vector>

#include "cluster/core/records.hpp"

namespace muster::cluster {

/// The changes to shards that this node writes regardless of who the publisher is. Apply them in
/// order: take ownership of `take`, write `writes`, and give up ownership of `leave`.
struct OwnShards {
  std::vector<ShardId> take;
  std::vector<RecordWrite> writes;
  std::vector<ShardId> leave;
  bool empty() const noexcept { return take.empty() && writes.empty() && leave.empty(); }
};

}  // namespace muster::cluster
