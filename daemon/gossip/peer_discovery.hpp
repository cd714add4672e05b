#pragma once

#include <vector>

#include <boost/asio/awaitable.hpp>

#include "base/io/background_job.hpp"
#include "base/io/log_once.hpp"
#include "daemon/runtime.hpp"
#include "gossip/io/node.hpp"

namespace muster::mesos {
class Observer;
}

namespace muster::daemon {

/// Finds the other nodes: from `gossip.join`, from the members of the previous run, and from the
/// Mesos master's list of agents. Control thread only.
class PeerDiscovery {
 public:
  explicit PeerDiscovery(Runtime& runtime) : runtime_{runtime} {}

  /// Adds the configured and saved seeds to `options`. `own` are this node's gossip endpoints.
  void add_seeds(gossip::NodeOptions& options, std::vector<Endpoint> own);
  /// Queries the master for more seeds whenever this node is alone. `observer` may be null.
  asio::awaitable<void> run(gossip::Node& node, mesos::Observer* observer);
  /// Saves some current members as seeds for the next run.
  void save_members(const gossip::Node& node);
  /// Returns true once this node has been alone although `gossip.join` lists other nodes.
  bool join_failed() const noexcept { return join_failed_; }
  /// Returns true if this run or an earlier one has saved other nodes.
  bool has_saved_members() const noexcept { return !saved_.empty(); }

 private:
  bool is_own(const Endpoint& endpoint) const;

  Runtime& runtime_;
  std::vector<Endpoint> own_;
  std::vector<Endpoint> seeds_;
  std::vector<Endpoint> saved_;
  BackgroundJob save_job_{runtime_.control()};
  bool join_failed_ = false;
  LogOnce log_once_;
};

}  // namespace muster::daemon
