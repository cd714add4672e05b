#include "daemon/lb/address_guard.hpp"

#include <set>
#include <string_view>
#include <utility>

#include "base/io/local_addresses.hpp"
#include "base/io/periodic.hpp"
#include "daemon/gossip/gossip_module.hpp"

namespace muster::daemon {
namespace {

constexpr Duration kGuardInterval{1'000};
constexpr unsigned kPeerLookups = 8;  // concurrent; a configuration lists only a few servers
/// DC/OS's load balancer assigns its VIPs to this interface, and they must survive a migration.
constexpr std::string_view kDcosVipInterface = "minuteman";

}  // namespace

AddressGuard::AddressGuard(Runtime& runtime, cluster::External& external, GossipModule& gossip,
                           Reserve reserve)
    : config_{runtime.config},
      external_{external},
      gossip_{gossip},
      reserve_{std::move(reserve)},
      hosts_{runtime.control(), [this] { this->reserve(); }} {}

void AddressGuard::reload(const std::vector<dns::Upstream>& system_name_servers) {
  peers_ = config_.peers;
  for (const dns::Upstream& server : system_name_servers) {
    peers_.push_back({"/etc/resolv.conf", config::Peer::Kind::name_server,
                      server.endpoint.address.to_string(), server.endpoint.port});
  }
  std::set<std::string> names;
  for (const config::Peer& peer : peers_) {
    if (!IpAddress::parse(peer.host)) names.insert(peer.host);
  }
  hosts_.set_hosts(names);
  reserve();
}

void AddressGuard::start(TaskGroup& tasks) {
  for (unsigned worker = 0; worker < kPeerLookups; ++worker) tasks.spawn(hosts_.run_worker());
  if (!gossip_.enabled()) return;
  const auto exchange_addresses = [this] {
    report_own_addresses();
    update_node_addresses();
  };
  tasks.spawn(every(kGuardInterval, exchange_addresses, FirstRun::immediately));
}

void AddressGuard::record(const ClusterDelta& delta) {
  for (const Change<Task>& change : delta.tasks) {
    if (change.after) count_claims(*change.after, true);
    if (change.before) count_claims(*change.before, false);
  }
}

void AddressGuard::count_claims(const Task& task, bool add) {
  for (const TaskPort& port : task.ports) {
    for (const VipLabel& vip : port.vips) {
      const auto* const address = std::get_if<IpAddress>(&vip.host);
      if (address == nullptr) continue;
      if (add) {
        ++claims_[*address];
      } else if (const auto found = claims_.find(*address); found != claims_.end()) {
        if (--found->second == 0) claims_.erase(found);
      }
    }
  }
}

void AddressGuard::report_own_addresses() {
  std::set<IpAddress> claimed;
  if (!claims_.empty()) {
    for (const IpAddress& address : local_addresses(kDcosVipInterface)) {
      if (claims_.contains(address)) claimed.insert(address);
    }
  }
  external_.report_addresses(std::move(claimed));
  gossip_.flush();
}

void AddressGuard::update_node_addresses() {
  const auto members = gossip_.advertised_members();
  std::set<IpAddress> reported = external_.node_addresses().reported_by(*members);
  if (members == members_ && reported == reported_) return;
  members_ = members;
  reported_ = std::move(reported);
  std::vector<IpAddress> addresses{reported_.begin(), reported_.end()};
  for (const Member& member : *members) {
    for (const Endpoint& endpoint : member.endpoints) addresses.push_back(endpoint.address);
  }
  if (addresses == node_addresses_) return;
  node_addresses_ = std::move(addresses);
  reserve();
}

void AddressGuard::reserve() const {
  lb::ReservedAddresses reserved;
  for (const config::Peer& peer : peers_) {
    const auto literal = IpAddress::parse(peer.host);
    const auto addresses = literal ? HostAddresses{{*literal}} : hosts_.at(peer.host).addresses;
    for (const HostAddress& one : addresses) {
      reserved.hosts.emplace(one.address, "the address belongs to a server in " + peer.key);
    }
  }
  for (const IpAddress& address : node_addresses_) {
    reserved.hosts.emplace(address, "the address belongs to a node");
  }
  for (const ContainerNetwork& network : config_.networks.all) {
    const std::string reason = "the address is in the overlay network " + network.name;
    reserved.ranges.emplace(network.subnet, reason);
    if (network.subnet6) reserved.ranges.emplace(*network.subnet6, reason);
  }
  reserve_(std::move(reserved));
}

}  // namespace muster::daemon
