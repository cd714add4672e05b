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
#include "daemon/container_settings.hpp"
#include "daemon/network_adoption.hpp"
#include "daemon/path_watch.hpp"
#include "network/io/overlay.hpp"

namespace prometheus {
class Registry;
}  // namespace prometheus

namespace muster::daemon {

/// Of what Member::metadata has of a node's abilities (kAbilitiesKey): it can have networks.
inline constexpr std::string_view kHasNetworks = "networks";

/// Ties containers' networks together: which node has which subnet, what the kernel is to have for
/// that, and what muster-cni reads. Nothing is made, written or spent where none is configured.
/// Control thread only.
class Networks {
 public:
  using MemberList = std::shared_ptr<const std::vector<Member>>;

  /// Has names answered on an address of this node, where containers ask for them. What is wrong;
  /// empty: nothing.
  using ServeNames = std::function<std::string(const IpAddress&)>;

  /// `disk`: one thread, for what is written.
  Networks(boost::asio::any_io_executor control, boost::asio::thread_pool& disk, const Config&,
           const cluster::Cluster&, prometheus::Registry&, ServeNames);
  ~Networks();
  Networks(const Networks&) = delete;
  Networks& operator=(const Networks&) = delete;

  /// The configuration has been read again.
  void reload();
  /// Until cancelled. `alone`: nobody calls decide(), as there is no gossip.
  boost::asio::awaitable<void> run(bool alone);
  /// Tries whether full-sized packets reach the other nodes; until cancelled.
  boost::asio::awaitable<void> watch_paths() { return paths_.run(); }
  /// Takes over what DC/OS has given, if that is configured; until cancelled.
  boost::asio::awaitable<void> adopt(boost::asio::thread_pool& workers);

  // ---- with gossip ----
  void set_self(const NodeId& self, bool may_write);
  void hear(std::span<const cluster::RecordWrite> writes);
  void lost(const cluster::ShardId& shard) { subnets_.lost(shard); }
  cluster::OwnShards take_own() { return subnets_.take_own(); }
  /// Twice a second, and when members change. Returns what to tell the others of this node.
  const std::map<std::string, std::string>& decide(
      const MemberList& members, const NodeId& publisher,
      const std::function<bool(const Member&)>& may_write);

  struct Node {
    std::string address;
    std::vector<Prefix> subnets;
    unsigned used = 0;               // addresses, about
    std::uint32_t mtu = 0;           // of packets to its containers; 0: it is this node's own
    std::optional<bool> full_sized;  // whether such packets arrive there; none: not known
    bool differs = false;            // it configures the network differently
    bool takes_part = true;          // its muster says so now
  };
  struct Network {
    ContainerNetwork settings;
    std::vector<Node> nodes;
    std::size_t addresses = 0;  // for containers on this node
    bool full = false;
  };
  struct Status {
    std::vector<Network> networks;  // empty: none is configured
    std::string address;            // of this node
    std::uint16_t port = 0;
    std::uint32_t mtu = 0;  // of containers' interfaces
    // Living nodes that take no part, by address: their configuration names no network, or their
    // muster is of a release that knows of none.
    std::vector<std::string> without;
    std::vector<std::string> too_old;
    network::Overlay::Status overlay;
  };
  Status status() const;
  /// What is wrong, a sentence each.
  std::vector<std::string> troubles() const;

 private:
  bool wanted() const { return !config_.networks.all.empty(); }
  void restore();
  void forget_former() const;
  void look_at_members(const MemberList& members);
  void apply();
  void measure(std::size_t nodes);
  void note_paths(const network::TunnelInput& input, const network::TunnelPlan& plan);
  void serve_names();
  void note_used();
  void keep_files(const network::NodeFile& node);
  network::NodeFile node_file(std::uint32_t mtu) const;
  std::vector<Prefix> own_subnets(const std::string& network) const;
  std::size_t room(const ContainerNetwork& network) const;
  cluster::NetworkPart own_part() const;
  bool has_agent(const IpAddress& address) const;
  void note_lost(const cluster::SubnetMap& before);

  boost::asio::any_io_executor control_;
  boost::asio::thread_pool& disk_;
  const Config& config_;
  const cluster::Cluster& cluster_;
  boost::asio::steady_timer alone_;  // between two decisions of run()
  PathWatch paths_;
  boost::asio::steady_timer adopting_;
  std::unique_ptr<NetworkAdoption> adoption_;  // null: it was never configured
  prometheus::Registry& registry_;
  ServeNames serve_names_;
  cluster::Subnets subnets_;
  ContainerSettings container_settings_;
  std::unique_ptr<network::Overlay> overlay_;  // null: nothing was ever wanted
  MemberList members_;
  std::map<IpAddress, cluster::NetworkPart> parts_;  // what living members tell, by address
  std::vector<std::string> without_;                 // see Status
  std::vector<std::string> too_old_;
  cluster::SubnetMap known_;  // subnets_, as they were looked at last
  bool saved_ = true;         // that is on disk, or on its way there
  network::NodeFile written_;
  bool writing_ = false;
  std::string disk_trouble_;
  std::uint32_t link_mtu_ = 0;
  std::map<std::string, unsigned> used_;  // addresses here, as the others were told
  std::map<std::string, std::string> told_;
  struct Gauges;
  std::shared_ptr<Gauges> gauges_;  // null: nothing was ever wanted
  std::string names_trouble_;
  std::vector<std::string> unreached_;  // subnets that were this node's, and are another's now
  bool dirty_ = true;
  bool stopped_ = false;
  TimePoint next_look_{};
  LogOnce log_once_;
};

}  // namespace muster::daemon
