#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/thread_pool.hpp>

#include "base/cluster_delta.hpp"
#include "base/io/log_once.hpp"
#include "base/member.hpp"
#include "cluster/core/checks.hpp"
#include "cluster/core/cluster.hpp"
#include "cluster/core/task_gate.hpp"
#include "cluster/core/watch.hpp"
#include "daemon/config.hpp"
#include "daemon/marathon/restart_times.hpp"
#include "marathon/io/client.hpp"

namespace prometheus {
class Registry;
}  // namespace prometheus

namespace muster::daemon {

/// The Member::metadata entry that lists this node's capabilities, separated by spaces.
inline constexpr std::string_view kAbilitiesKey = "can";
inline constexpr std::string_view kAbilities = "marathon questions networks edge exclusions";

/// Applies Marathon's state to the cluster view, from the local client if this node is the watcher
/// and from replicated records otherwise. Control thread only.
class Marathons {
 public:
  /// Receives changes of the view, on the control thread.
  using OnDelta = std::function<void(const ClusterDelta&)>;

  /// Throws ConfigError for secrets that cannot be read.
  Marathons(boost::asio::any_io_executor control, boost::asio::thread_pool& workers, const Config&,
            cluster::Cluster&, prometheus::Registry&, OnDelta);

  /// Runs the client until it is canceled.
  boost::asio::awaitable<void> run();

  /// Call this with every delta before applying it. If it adds tasks that must wait for Marathon,
  /// returns a replacement in which they are pending.
  std::optional<ClusterDelta> hold_new_tasks(const ClusterDelta&);
  const RestartTimes& restart_times() const noexcept { return restart_times_; }

  // ---- with gossip ----
  /// Sets this node's identity; call it first. `may_write` is true if other nodes accept its
  /// records.
  void set_self(const NodeId& self, std::uint32_t epoch, bool may_write);
  void hear(std::span<const cluster::RecordWrite>);
  void set_members(std::span<const Member>);
  void lost(const cluster::ShardId&);
  cluster::OwnShards take_own() { return checks_.take_own(); }
  /// Runs the watcher election; call it twice a second. Returns the value to advertise as
  /// cluster::kMarathonKey, or an empty string.
  std::string decide(std::span<const Member>, const NodeId& publisher);

  struct Status {
    bool wanted = false;              // some node has a [marathon] section
    bool answered = false;            // such a node can reach a Marathon
    std::vector<std::string> unable;  // addresses of nodes too old to use the results
  };
  Status status() const;
  const cluster::Checks& checks() const noexcept { return checks_; }
  /// Returns the reason for each task that Marathon's checks exclude from new connections.
  std::map<TaskKey, std::string> reasons(std::chrono::system_clock::time_point now) const;
  /// Returns null if this node has no [marathon] section.
  const marathon::Client* client() const noexcept { return client_.get(); }

 private:
  void deliver(cluster::Checks::Changes);
  boost::asio::awaitable<void> expire_holds();
  void release_held_tasks();
  FrameworkId find_framework(const std::vector<TaskId>&) const;
  void on_update(const MarathonUpdate&);
  void update_status(std::span<const Member>);

  cluster::Cluster& cluster_;
  OnDelta on_delta_;
  cluster::Checks checks_;
  cluster::TaskGate gate_;
  RestartTimes restart_times_;
  std::unique_ptr<marathon::Client> client_;
  std::unique_ptr<cluster::Watch> watch_;  // null without gossip or without a client
  Status status_;
  LogOnce log_once_;
};

}  // namespace muster::daemon
