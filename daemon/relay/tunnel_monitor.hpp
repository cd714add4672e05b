#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include <boost/asio/awaitable.hpp>

#include "base/io/netlink.hpp"
#include "base/member.hpp"
#include "daemon/runtime.hpp"

namespace muster::daemon {

class ClusterState;
class DirectReturnModule;
class GossipModule;
class QueryModule;

/// Finds the firewalls that block the tunnel of direct return between two nodes. Every node that
/// can relay sends probes to the others, and reports those whose probes it does not receive.
class TunnelMonitor final : public Module {
 public:
  TunnelMonitor(Runtime& runtime, const ClusterState& state, const GossipModule& gossip,
                const DirectReturnModule& direct_return, QueryModule& queries);

  void start(TaskGroup& tasks) override;
  void check_health(HealthReport& report) override;

 private:
  /// The IPv4 addresses of each node, by the address that users know.
  using Peers = std::map<std::string, std::vector<IpAddress>>;

  /// Returns the other live nodes that can relay, or none if this node cannot.
  Peers peers() const;
  std::optional<IpAddress> own_address() const;
  /// Probes one in `stride` of the peers.
  void send(const Peers& peers, std::size_t stride);
  /// Returns the peers without a recent probe that arrived after `since`, or none if the kernel's
  /// set is unreadable.
  std::vector<std::string> find_silent(const Peers& peers, TimePoint since = {});
  boost::asio::awaitable<void> run_round();
  /// Returns this node's lines for `muster connectivity`, which all nodes run at the same time.
  boost::asio::awaitable<std::string> probe_now(TimePoint since);

  Runtime& runtime_;
  const ClusterState& state_;
  const GossipModule& gossip_;
  const DirectReturnModule& direct_return_;
  std::optional<netlink::Socket> netfilter_;
  std::size_t round_ = 0;
  std::map<std::string, std::size_t> silent_rounds_;  // consecutive ones, by peer
  std::vector<std::string> blocked_;
};

}  // namespace muster::daemon
