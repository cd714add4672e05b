#pragma once

#include <cstddef>
#include <map>
#include <span>
#include <utility>
#include <vector>

#include "cluster/core/table.hpp"

namespace muster::cluster {

/// The limit for outgoing claims, and for received claims that are not settled yet.
inline constexpr std::size_t kMaxClaims = 10'000;

/// Passes VIP allocations from a superseded publisher to the current one. Clients may already use
/// these addresses, although the current publisher has never seen them.
class VipClaims {
 public:
  explicit VipClaims(const Table& table) : table_{table} {}

  /// Collecting lasts from being superseded until the view matches the new publisher's.
  void set_collecting(bool collecting) noexcept { collecting_ = collecting; }
  bool is_collecting() const noexcept { return collecting_; }
  /// Claims the allocations that `writes` are about to remove from the view or change.
  void collect(std::span<const RecordWrite> writes);
  std::vector<RecordWrite> take_outgoing() { return std::exchange(outgoing_, {}); }

  /// Keeps the claims among `writes`. Every node does so, because any may be the next publisher.
  void receive(std::span<const RecordWrite> writes);
  bool has_received() const noexcept { return !received_.empty(); }
  std::vector<RecordWrite> take_received();

 private:
  const Table& table_;
  bool collecting_ = false;
  std::vector<RecordWrite> outgoing_;
  std::map<std::pair<ShardId, RecordKey>, std::vector<std::byte>> received_;
};

}  // namespace muster::cluster
