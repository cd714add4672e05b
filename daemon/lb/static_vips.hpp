#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>

#include "base/io/task_group.hpp"
#include "cluster/core/cluster.hpp"
#include "cluster/core/external.hpp"
#include "daemon/config.hpp"
#include "daemon/lb/host_cache.hpp"

namespace muster::daemon {

/// Declares this node's `[[vip]]` entries, resolves their host names, and applies the declarations
/// of all nodes to the cluster state, whether or not a Mesos master is reachable. Control thread
/// only.
class StaticVips {
 public:
  /// The publisher, as seen by a node that is not publishing.
  enum class Publisher : std::uint8_t {
    working,
    without_master,
    missing,
    unknown,  // this node has not met any other node
  };
  struct Hooks {
    std::function<Publisher()> publisher;
    std::function<void(Observation)> publish;  // called only while the cluster is leading
    std::function<void(const ClusterDelta&)> deliver;
    std::function<void()> replicate;  // sends External::take_own() to the other nodes
  };

  StaticVips(const boost::asio::any_io_executor& control, const Config& config,
             cluster::Cluster& cluster, cluster::External& external, Hooks hooks);

  /// Call it after the saved state is restored and before gossip starts.
  void declare_initial();
  void spawn(TaskGroup& tasks);
  /// Call it after the configuration has changed.
  void reload();
  /// Returns one sentence for each host name that has no current, usable address.
  const std::vector<std::string>& troubles() const noexcept { return troubles_; }

 private:
  boost::asio::awaitable<void> run();
  void declare();
  bool resolve(HostBackend& backend, const VipLabel& vip);
  void apply(TimePoint now);
  bool needs_overrides(TimePoint now);

  boost::asio::any_io_executor control_;
  const Config& config_;
  cluster::Cluster& cluster_;
  cluster::External& external_;
  Hooks hooks_;
  HostCache hosts_;
  std::vector<Prefix> vip_ranges_;
  std::vector<ExternalVip> declared_;
  std::vector<std::string> troubles_;
  bool must_declare_ = false;
  bool overriding_ = false;
  bool publisher_works_ = false;
  TimePoint publisher_changed_ = Clock::now();  // when publisher_works_ last changed
};

}  // namespace muster::daemon
