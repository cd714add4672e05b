#include "cluster/core/node_addresses.hpp"

#include <iterator>
#include <utility>

#include "cluster/core/find_member.hpp"

namespace muster::cluster {

std::vector<RecordWrite> NodeAddresses::set_own(const ShardId& shard,
                                                std::set<IpAddress> addresses) {
  while (addresses.size() > kMaxPerNode) addresses.erase(std::prev(addresses.end()));
  std::vector<RecordWrite> writes;
  // The key is the address, so the value is a record without fields.
  const std::vector value{std::byte{kRecordVersion}};
  for (const IpAddress& address : addresses) {
    if (own_.contains(address)) continue;
    writes.push_back({shard, {RecordKind::node_address, address.to_string()}, value});
  }
  for (const IpAddress& address : own_) {
    if (addresses.contains(address)) continue;
    writes.push_back({shard, {RecordKind::node_address, address.to_string()}, std::nullopt});
  }
  own_ = std::move(addresses);
  return writes;
}

bool NodeAddresses::is_own(const RecordKey& key) const {
  const auto address = IpAddress::parse(key.id);
  return key.kind == RecordKind::node_address && address && own_.contains(*address);
}

void NodeAddresses::receive(const RecordWrite& write) {
  const auto address = IpAddress::parse(write.key.id);
  const NodeId node{write.shard.agent.str()};
  if (!address || (reported_.size() >= kMaxNodes && !reported_.contains(node))) return;
  std::set<IpAddress>& addresses = reported_[node];
  if (!write.value) {
    addresses.erase(*address);
  } else if (addresses.size() < kMaxPerNode) {
    addresses.insert(*address);
  }
  if (addresses.empty()) reported_.erase(node);
}

std::set<IpAddress> NodeAddresses::reported_by(std::span<const Member> members) const {
  std::set<IpAddress> all;
  for (const auto& [node, addresses] : reported_) {
    if (find_member(members, node.str()) != nullptr) all.insert(addresses.begin(), addresses.end());
  }
  return all;
}

}  // namespace muster::cluster
