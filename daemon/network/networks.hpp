#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/thread_pool.hpp>

#include "base/io/log_once.hpp"
#include "base/member.hpp"
#include "cluster/core/cluster.hpp"
#include "cluster/core/subnets.hpp"
#include "daemon/config.hpp"
#include "daemon/network/container_settings.hpp"
#include "daemon/network/network_adoption.hpp"
#include "daemon/network/pmtu_prober.hpp"
#include "host/agent_cni_check.hpp"
#include "lb/core/forward.hpp"
#include "network/io/overlay.hpp"

namespace prometheus {
class Registry;
}  // namespace prometheus

namespace muster::daemon {

/// The capability, listed under kAbilitiesKey in Member::metadata, of supporting overlay networks.
inline constexpr std::string_view kHasNetworks = "networks";

/// Connects the parts of the overlay: subnet allocation, the kernel state that follows from it, and
/// the file that muster-cni reads. Does nothing if no network is configured. Control thread only.
class Networks {
 public:
  using MemberList = std::shared_ptr<const std::vector<Member>>;

  /// Starts serving DNS on a local address. Returns the error, or an empty string on success.
  using ListenDns = std::function<std::string(const IpAddress&)>;

  /// `disk` is the single thread that writes files.
  Networks(boost::asio::any_io_executor control, boost::asio::thread_pool& disk, const Config&,
           const cluster::Cluster&, prometheus::Registry&, ListenDns);
  ~Networks();
  Networks(const Networks&) = delete;
  Networks& operator=(const Networks&) = delete;

  /// Applies a reloaded configuration.
  void reload();
  /// Runs until canceled. If `standalone`, there is no gossip, and this loop calls update() itself.
  boost::asio::awaitable<void> run(bool standalone);
  /// Probes the paths to the other nodes until canceled.
  boost::asio::awaitable<void> watch_paths() { return paths_.run(); }
  /// Imports DC/OS's subnet allocations, if `network.adopt` is set, until canceled.
  boost::asio::awaitable<void> adopt(boost::asio::thread_pool& workers);
  /// Checks the local Mesos agent's CNI options until canceled.
  boost::asio::awaitable<void> watch_agent(boost::asio::thread_pool& workers);

  using RangesChanged = std::function<void(lb::forward::OverlayTraffic)>;
  /// Calls `callback` now, and whenever the traffic that a host firewall must accept may change.
  void on_ranges_change(RangesChanged callback);

  // The gossip mesh calls the following functions.
  void set_self(const NodeId& self, bool may_write);
  void receive_records(std::span<const cluster::RecordWrite> writes);
  void on_shard_lost(const cluster::ShardId& shard) { subnets_.lost(shard); }
  cluster::OwnShards take_own_shards() { return subnets_.take_own(); }
  /// Updates the overlay. Call it twice a second and when membership changes. Returns the metadata
  /// that this node announces.
  const std::map<std::string, std::string>& update(
      const MemberList& members, const NodeId& publisher,
      const std::function<bool(const Member&)>& may_write);

  struct Node {
    std::string address;
    std::vector<Prefix> subnets;
    unsigned used = 0;               // approximate number of addresses in use
    std::uint32_t mtu = 0;           // of the path to the node; 0 for the local node
    std::optional<bool> full_sized;  // whether packets of that size arrive, if known
    bool config_differs = false;     // the node configures the network differently
    bool participates = true;        // the node's daemon announces the network
    bool host_down = false;
    bool unresponsive = false;  // its daemon runs, but probes through the tunnel get no response
  };
  /// A running container whose address is not in a current subnet of this node.
  struct StaleContainer {
    IpAddress address;
    std::string id;
    bool reachable = false;  // its previous range is still routed
  };
  struct Network {
    ContainerNetwork settings;
    std::vector<Node> nodes;
    std::size_t addresses = 0;  // container addresses in this node's subnets
    bool full = false;
  };
  struct Status {
    std::vector<Network> networks;  // empty if no network is configured
    std::string address;            // of this node
    std::uint16_t port = 0;
    std::uint32_t mtu = 0;  // of containers' interfaces
    // Addresses of live nodes that do not participate, because they configure no network or because
    // their release has no overlay support.
    std::vector<std::string> unconfigured;
    std::vector<std::string> unsupported;
    network::Overlay::Status overlay;
    std::vector<StaleContainer> stale;
  };
  Status status() const;
  /// Returns the current problems, one sentence each.
  std::vector<std::string> problems() const;

 private:
  bool is_configured() const { return !config_.networks.all.empty(); }
  void restore();
  void remove_previous_overlay() const;
  void read_announcements(const MemberList& members);
  void apply();
  void update_metrics(std::size_t nodes);
  void update_probed_paths(const network::TunnelInput& input, const network::TunnelPlan& plan);
  void serve_dns();
  void update_used_counts();
  void write_files(const network::NodeFile& node);
  network::NodeFile node_file(std::uint32_t mtu) const;
  std::vector<Prefix> own_subnets(const ContainerNetwork& network) const;
  std::vector<network::OwnedSubnet> routed_subnets(
      const std::vector<ContainerNetwork>& networks) const;
  std::size_t capacity(const ContainerNetwork& network) const;
  cluster::NetworkPart own_announcement() const;
  bool has_agent(const IpAddress& address) const;
  void log_lost_subnets(const cluster::SubnetMap& before);
  void update_down_hosts();

  // In networks_changes.cpp.
  std::uint32_t tunnel_mtu() const;
  /// Returns the configured networks and the previous ranges, without IPv6 if the MTU is too small.
  std::vector<ContainerNetwork> active_networks() const;
  bool may_have_containers_in(const Prefix& range) const;
  void update_previous_ranges();
  bool is_draining(const ContainerNetwork& network) const;
  std::vector<StaleContainer> stale_containers() const;
  void report_ranges();

  // In networks_problems.cpp.
  void add_local_problems(std::vector<std::string>& problems) const;
  void add_subnet_problems(std::vector<std::string>& problems) const;
  void add_peer_problems(std::vector<std::string>& problems) const;

  boost::asio::any_io_executor control_;
  boost::asio::thread_pool& disk_;
  const Config& config_;
  const cluster::Cluster& cluster_;
  boost::asio::steady_timer standalone_timer_;  // paces run() when there is no gossip
  PathWatch paths_;
  boost::asio::steady_timer adoption_timer_;
  boost::asio::steady_timer agent_timer_;
  std::unique_ptr<NetworkAdoption> adoption_;  // null until `network.adopt` is set
  prometheus::Registry& registry_;
  ListenDns listen_dns_;
  cluster::Subnets subnets_;
  ContainerSettings container_settings_;
  std::unique_ptr<network::Overlay> overlay_;  // null until a network is configured
  MemberList members_;
  std::map<IpAddress, cluster::NetworkPart> announcements_;  // of live members
  std::vector<std::string> unconfigured_;                    // see Status
  std::vector<std::string> unsupported_;
  cluster::SubnetMap allocations_;  // the allocations at the last update
  bool saved_ = true;               // the allocations are saved or being saved
  network::NodeFile written_;
  bool writing_ = false;
  std::string disk_error_;
  std::uint32_t link_mtu_ = 0;
  std::map<std::string, unsigned> used_;  // address counts, as last announced
  std::map<std::string, std::string> metadata_;
  struct Gauges;
  std::shared_ptr<Gauges> gauges_;  // null until a network is configured
  std::string dns_error_;
  network::NodeFile node_file_;  // the latest contents for node.json; initially the previous run's
  std::vector<ContainerNetwork> previous_;  // see network/core/previous_ranges.hpp
  RangesChanged ranges_changed_;
  std::map<IpAddress, TimePoint> down_since_;  // participants whose host is down
  host::AgentCniProblems agent_problems_;
  std::string adoption_error_;    // why the import cannot start
  bool has_node_address_ = true;  // a local interface has the node's address
  bool write_pending_ = false;    // the files changed during a write
  TimePoint next_file_check_{};
  bool dirty_ = true;
  bool stopped_ = false;
  TimePoint next_update_{};
  LogOnce log_once_;
};

}  // namespace muster::daemon
