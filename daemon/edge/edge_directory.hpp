#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/steady_timer.hpp>

#include "daemon/edge/edge_node.hpp"
#include "daemon/gossip/member_cache.hpp"
#include "daemon/runtime.hpp"

namespace muster::daemon {

class GossipModule;

/// Lists the cluster's edge nodes with their groups.
///
/// The groups change only with a restart, so each edge node is queried once per epoch. Records
/// would not do, because an edge node usually has no signing key.
class EdgeDirectory {
 public:
  EdgeDirectory(Runtime& runtime, GossipModule& gossip);
  void start(TaskGroup& tasks);
  /// Notices new and restarted edge nodes.
  void poll();

  /// Includes the nodes that are down or do not serve.
  EdgeNodeList list() const;

 private:
  struct Entry {
    std::uint32_t epoch = 0;
    std::vector<std::string> groups;
  };

  /// Returns the epochs of the live edge nodes that have not responded in that epoch.
  std::map<NodeId, std::uint32_t> find_unqueried() const;
  asio::awaitable<void> fetch();

  GossipModule& gossip_;
  std::shared_ptr<const std::vector<Member>> members_;  // of the last poll()
  MemberCache<EdgeNodeList> nodes_;                     // without their groups
  std::map<NodeId, Entry> entries_;
  asio::steady_timer node_added_;  // signals by cancel()
};

}  // namespace muster::daemon
