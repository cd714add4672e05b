#pragma once

#include <cstddef>
#include <map>
#include <set>
#include <span>
#include <vector>

#include "base/member.hpp"
#include "cluster/core/records.hpp"

namespace muster::cluster {

/// Interface addresses of nodes that a VIP label claims. Only a node itself knows its secondary
/// addresses, so it reports them, and all nodes then refuse the label. A node reports only claimed
/// addresses, so a cluster without such labels has none of these records.
class NodeAddresses {
 public:
  static constexpr std::size_t kMaxPerNode = 256;
  static constexpr std::size_t kMaxNodes = 16'384;  // the limit of gossip members

  /// Replaces this node's report, and returns the writes for its `shard`.
  std::vector<RecordWrite> set_own(const ShardId& shard, std::set<IpAddress> addresses);
  /// Returns true if this node currently reports the address in `key`.
  bool is_own(const RecordKey& key) const;
  /// Applies another node's record of kind `node_address`.
  void receive(const RecordWrite& write);
  /// Returns the addresses that `members` report. They must be sorted by ID.
  std::set<IpAddress> reported_by(std::span<const Member> members) const;

 private:
  std::set<IpAddress> own_;
  std::map<NodeId, std::set<IpAddress>> reported_;
};

}  // namespace muster::cluster
