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

/// The low bits of a node's address.
std::uint32_t low_bits(const IpAddress& address) {
  const auto bytes = address.octets();
  std::uint32_t low = 0;
  for (const std::uint8_t byte : bytes.last(4)) low = low << 8 | byte;
  return low;
}

Prefix subnet_at(const Prefix& network, std::uint32_t index) {
  const std::uint32_t address = low_bits(network.address) | index << (32 - kNodeSubnetLength);
  IpAddress::V4 bytes{};
  for (std::size_t i = 0; i < bytes.size(); ++i) {
    bytes[i] = static_cast<std::uint8_t>(address >> (24 - 8 * i));
  }
  return {IpAddress{bytes}, kNodeSubnetLength};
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
  auto state = StateReader::open(saved);
  if (!state) return subnets;
  for (const RecordWrite& write : state->next(state->remaining())) {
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

// ---- the network's allocator -------------------------------------------------------------------

void Subnets::allocate(const ContainerNetwork& network, const Parts& parts, const Inputs& inputs,
                       std::int64_t wall_seconds) {
  for (const auto& [key, record] : all_) {
    if (key.network == network.name) own_.insert_or_assign(key, record);
  }
  if (adopts_) take_adopted(network.name);
  release_unused(network.name, parts, inputs, wall_seconds);
  release_previous_range(network, parts, wall_seconds);
  if (adopts_ && !adopted_) return;
  std::map<IpAddress, unsigned> subnet_counts;
  std::set<IpAddress> in_other_range;
  for (const auto& [key, record] : all_) {
    if (key.network != network.name) continue;
    if (network.subnet.contains(key.subnet.address)) {
      ++subnet_counts[record.node];
    } else {
      in_other_range.insert(record.node);
    }
  }
  for (const auto& [member, part] : parts) {
    const NetworkPart::SubnetRequest* const request = part.find(network.name);
    if (request == nullptr || member->status != MemberStatus::alive) continue;
    // A node that still configures another range could not use a subnet of this range.
    if (in_other_range.contains(part.address) && request->settings != settings_of(network))
      continue;
    unsigned& count = subnet_counts[part.address];
    for (; count < std::min(std::max(request->subnets, 1U), kMaxPerNode); ++count) {
      const auto subnet = choose(network, part.address, count == 0 && !adopts_);
      if (!subnet || all_.size() >= kMaxKnown) {
        full_.insert(network.name);
        break;
      }
      const SubnetRecord record{part.address, wall_seconds, std::nullopt};
      own_.emplace(SubnetKey{network.name, *subnet}, record);
      all_.emplace(SubnetKey{network.name, *subnet}, record);
    }
  }
}

void Subnets::take_adopted(const std::string& network) {
  for (const auto& [key, imported] : adopted_.value_or(SubnetMap{})) {
    if (key.network != network) continue;
    const auto known = all_.find(key);
    if (known != all_.end() && known->second.node != imported.node) {
      conflicts_.insert(key);
      continue;
    }
    SubnetRecord record = known == all_.end() ? imported : known->second;
    record.mac = imported.mac;
    own_.insert_or_assign(key, record);
    all_.insert_or_assign(key, record);
  }
}

void Subnets::release_unused(const std::string& network, const Parts& parts, const Inputs& inputs,
                             std::int64_t wall_seconds) {
  std::set<IpAddress> present;
  for (const auto& [member, part] : parts) {
    if (member->status != MemberStatus::host_down) present.insert(part.address);
  }
  for (auto entry = own_.begin(); entry != own_.end();) {
    auto& [key, record] = *entry;
    if (key.network != network) {
      ++entry;
      continue;
    }
    auto& unused = record.unused_since_seconds;
    if (present.contains(record.node) || inputs.has_agent(record.node)) {
      unused.reset();
    } else if (!unused) {
      unused = wall_seconds;
    }
    all_.insert_or_assign(key, record);
    // A record that another shard still contains would reappear.
    if (unused && wall_seconds - *unused >= kKeptSeconds && !is_in_other_shard(key)) {
      all_.erase(key);
      entry = own_.erase(entry);
    } else {
      ++entry;
    }
  }
}

/// Releases all subnets outside the configured range together, so that a node without containers in
/// a previous range keeps its own address there while other nodes have some.
void Subnets::release_previous_range(const ContainerNetwork& network, const Parts& parts,
                                     std::int64_t wall_seconds) {
  const auto is_previous = [&network](const auto& entry) {
    return entry.first.network == network.name &&
           !network.subnet.contains(entry.first.subnet.address);
  };
  if (std::ranges::none_of(own_, is_previous)) {
    drained_since_.erase(network.name);
    return;
  }
  std::set<IpAddress> migrated;
  const std::uint32_t settings = settings_of(network);
  for (const auto& [member, part] : parts) {
    const NetworkPart::SubnetRequest* const request = part.find(network.name);
    if (request == nullptr || (request->settings == settings && !request->draining))
      migrated.insert(part.address);
  }
  const bool in_use = std::ranges::any_of(own_, [&](const auto& entry) {
    const auto& unused = entry.second.unused_since_seconds;
    return is_previous(entry) && !migrated.contains(entry.second.node) &&
           (!unused || wall_seconds - *unused < kAbsentOwnerSeconds);
  });
  if (in_use) {
    drained_since_.erase(network.name);
    return;
  }
  const std::int64_t since = drained_since_.try_emplace(network.name, wall_seconds).first->second;
  if (wall_seconds - since < kDrainedSeconds) return;
  const auto is_released = [&](const auto& entry) {
    return is_previous(entry) && !is_in_other_shard(entry.first);
  };
  std::erase_if(own_, is_released);
  std::erase_if(all_, is_released);
}

bool Subnets::is_in_other_shard(const SubnetKey& key) const {
  return std::ranges::any_of(shards_, [&](const auto& entry) {
    return entry.first != self_ && entry.second.contains(key);
  });
}

/// Returns a free subnet. If `first`, prefers the subnet derived from the node's address.
std::optional<Prefix> Subnets::choose(const ContainerNetwork& network, const IpAddress& node,
                                      bool first) const {
  const std::uint32_t subnet_count = 1U << (kNodeSubnetLength - network.subnet.length);
  const std::uint32_t own = low_bits(node) % subnet_count;
  const auto is_free = [&](const Prefix& subnet) { return !all_.contains({network.name, subnet}); };
  if (const Prefix subnet = subnet_at(network.subnet, own); first && is_free(subnet)) return subnet;
  const std::uint32_t half = subnet_count / 2;
  // DC/OS allocates from the low end, so start in the upper half.
  const std::uint32_t begin = adopts_ && half > 0 ? half + own % half : own + half;
  for (std::uint32_t i = 0; i < subnet_count; ++i) {
    const Prefix subnet = subnet_at(network.subnet, (begin + i) % subnet_count);
    if (is_free(subnet)) return subnet;
  }
  return std::nullopt;
}

/// Deletes the records of departed allocators, which this node has already copied.
void Subnets::take_over_dead(const Inputs& inputs) {
  for (auto entry = shards_.begin(); entry != shards_.end();) {
    auto& [node, published] = *entry;
    const auto member = std::ranges::find(inputs.members, NodeId{node}, &Member::id);
    const bool gone = member == inputs.members.end() || member->status == MemberStatus::host_down;
    const bool due =
        gone && node != self_ && std::ranges::any_of(published, [this](const auto& one) {
          return allocated_here_.contains(one.first.network);
        });
    if (!due) {
      ++entry;
      continue;
    }
    const ShardId shard{ShardKind::networks, AgentId{node}};
    pending_writes_.take.push_back(shard);
    std::erase_if(published, [&](const auto& one) {
      if (!allocated_here_.contains(one.first.network)) return false;
      pending_writes_.writes.push_back({shard, record_key(one.first), std::nullopt});
      return true;
    });
    pending_writes_.leave.push_back(shard);
    entry = published.empty() ? shards_.erase(entry) : std::next(entry);
  }
}

/// Queues the writes that bring this node's shard up to date.
void Subnets::write() {
  if (self_.empty() || !may_write_) return;
  const auto known = shards_.find(self_);
  if (known == shards_.end() ? own_.empty() : known->second == own_) return;
  SubnetMap& present = shards_[self_];
  const ShardId shard{ShardKind::networks, AgentId{self_}};
  if (!owns_shard_) pending_writes_.take.push_back(shard);
  owns_shard_ = true;
  for (const auto& [key, record] : own_) {
    const auto same = present.find(key);
    if (same != present.end() && same->second == record) continue;
    if (auto value = encode(record)) {
      pending_writes_.writes.push_back({shard, record_key(key), std::move(*value)});
    }
  }
  for (const auto& entry : present) {
    if (own_.contains(entry.first)) continue;
    pending_writes_.writes.push_back({shard, record_key(entry.first), std::nullopt});
  }
  present = own_;
  if (own_.empty()) shards_.erase(self_);
}

}  // namespace muster::cluster
