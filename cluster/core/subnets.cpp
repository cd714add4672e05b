#include "cluster/core/subnets.hpp"

#include <algorithm>
#include <tuple>

#include "cluster/core/saved_state.hpp"

namespace muster::cluster {
namespace {

bool is_older(const SubnetRecord& a, const SubnetRecord& b) {
  return std::tie(a.since_seconds, a.node) < std::tie(b.since_seconds, b.node);
}

void merge_into(SubnetMap& to, const SubnetMap& from) {
  for (const auto& [key, record] : from) {
    const auto [known, fresh] = to.try_emplace(key, record);
    if (!fresh && is_older(record, known->second)) known->second = record;
  }
}

}  // namespace

std::vector<std::byte> save_subnets(const SubnetMap& subnets) {
  std::vector<RecordWrite> writes;
  for (const auto& [key, record] : subnets) {
    auto value = encode(record);
    if (!value) continue;
    writes.push_back({{ShardKind::networks, AgentId{"saved"}}, record_key(key), std::move(*value)});
  }
  return write_state(writes);
}

SubnetMap load_subnets(std::span<const std::byte> saved) {
  SubnetMap subnets;
  const auto state = read_state(saved);
  if (!state) return subnets;
  for (const RecordWrite& write : state->writes) {
    const auto key = parse_subnet_key(write.key);
    const auto record = write.value ? decode_subnet(*write.value) : DecodeError::missing_field;
    if (key && record) subnets.emplace(*key, *record);
  }
  return subnets;
}

void Subnets::set_self(const NodeId& self, bool may_write) {
  self_ = self.str();
  may_write_ = may_write;
}

void Subnets::receive(std::span<const RecordWrite> writes) {
  for (const RecordWrite& write : writes) {
    if (write.shard.kind != ShardKind::networks) continue;
    const auto key = parse_subnet_key(write.key);
    if (!key) continue;
    SubnetMap& published = shards_[write.shard.agent.str()];
    published.erase(*key);
    if (!write.value || published.size() >= kMaxKnown) continue;
    const auto record = decode_subnet(*write.value);
    if (record) published.emplace(*key, *record);
  }
  std::erase_if(shards_, [](const auto& entry) { return entry.second.empty(); });
}

void Subnets::lost(const ShardId& shard) {
  if (shard.agent.str() == self_) owns_shard_ = false;
}

Subnets::Parts Subnets::parts_of(const Inputs& inputs) {
  Parts parts;
  for (const Member& member : inputs.members) {
    if (auto part = network_part(member)) parts.push_back({&member, *std::move(part)});
  }
  return parts;
}

/// Merges all shards, and retains recently removed records.
void Subnets::merge_shards(TimePoint now) {
  SubnetMap published = own_;
  for (const auto& [node, records] : shards_) merge_into(published, records);
  std::set<std::string> published_networks;
  for (const auto& entry : published) published_networks.insert(entry.first.network);
  for (const auto& [key, record] : all_) {
    if (published.contains(key)) continue;
    const TimePoint since = published_networks.contains(key.network)
                                ? missing_since_.try_emplace(key, now).first->second
                                : now;
    if (now - since < kForget) published.emplace(key, record);
  }
  std::erase_if(missing_since_, [&](const auto& entry) {
    const bool is_published = own_.contains(entry.first) || is_in_other_shard(entry.first);
    return is_published || !published.contains(entry.first);
  });
  all_ = std::move(published);
}

bool Subnets::has_records(const std::string& node, const std::string& network) const {
  const auto shard_records = shards_.find(node);
  if (node != self_ && shard_records == shards_.end()) return false;
  const SubnetMap& published = node == self_ ? own_ : shard_records->second;
  const auto first = published.lower_bound({network, {IpAddress{IpAddress::V4{}}, 0}});
  return first != published.end() && first->first.network == network;
}

/// Returns the network's allocator, or an empty ID if no node is eligible.
NodeId Subnets::allocator(const std::string& network, const Parts& parts, const Inputs& inputs,
                          TimePoint now) const {
  if (self_.empty()) return {};
  std::optional<std::tuple<bool, bool, NodeId>> first;
  for (const auto& [member, part] : parts) {
    const bool self = member->id.str() == self_;
    if (part.find(network) == nullptr || member->status != MemberStatus::alive) continue;
    if (self ? !may_write_ || now < listen_until_ : !inputs.may_write(*member)) continue;
    const std::tuple rank{!has_records(member->id.str(), network), member->id != inputs.publisher,
                          member->id};
    if (!first || rank < *first) first = rank;
  }
  return first ? std::get<NodeId>(*first) : NodeId{};
}

/// Stops publishing the records that the network's current allocator has copied.
void Subnets::leave(const std::string& network, const Parts& parts) {
  std::erase_if(own_, [&](const auto& entry) {
    if (entry.first.network != network) return false;
    return std::ranges::any_of(parts, [&](const Part& one) {
      const std::string& node = one.member->id.str();
      const auto shard_records = shards_.find(node);
      if (node == self_ || one.member->status != MemberStatus::alive ||
          shard_records == shards_.end()) {
        return false;
      }
      const auto published = shard_records->second.find(entry.first);
      return published != shard_records->second.end() && !is_older(entry.second, published->second);
    });
  });
}

void Subnets::decide(const Inputs& inputs, TimePoint now, std::int64_t wall_seconds) {
  // Take over the records that this node's previous run wrote.
  if (const auto before = shards_.find(self_); may_write_ && before != shards_.end()) {
    if (!owns_shard_) merge_into(own_, before->second);
  }
  merge_shards(now);
  const Parts parts = parts_of(inputs);
  allocated_here_.clear();
  full_.clear();
  conflicts_.clear();
  for (const ContainerNetwork& network : networks_) {
    if (allocator(network.name, parts, inputs, now).str() == self_) {
      allocated_here_.insert(network.name);
      allocate(network, parts, inputs, wall_seconds);
    } else {
      leave(network.name, parts);
    }
  }
  write();
  if (!self_.empty()) take_over_dead(inputs);
}

}  // namespace muster::cluster
