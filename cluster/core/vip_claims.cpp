#include "cluster/core/vip_claims.hpp"

namespace muster::cluster {

void VipClaims::collect(std::span<const RecordWrite> writes) {
  if (!collecting_) return;
  for (const RecordWrite& write : writes) {
    if (write.shard.kind != ShardKind::vips || outgoing_.size() >= kMaxClaims) continue;
    const auto own = table_.vip_records().find(VipName{write.key.id});
    if (own == table_.vip_records().end()) continue;
    const auto published = write.value ? decode_vip(write.key, *write.value) : VipRecord{};
    if (!published || published->allocation == own->second.allocation) continue;
    auto value = encode(own->second);
    if (value) outgoing_.push_back({{ShardKind::claims, {}}, write.key, std::move(*value)});
  }
}

void VipClaims::receive(std::span<const RecordWrite> writes) {
  for (const RecordWrite& write : writes) {
    if (write.shard.kind != ShardKind::claims) continue;
    if (!write.value) {
      received_.erase({write.shard, write.key});
    } else if (received_.size() < kMaxClaims) {
      received_.insert_or_assign({write.shard, write.key}, *write.value);
    }
  }
}

std::vector<RecordWrite> VipClaims::take_received() {
  std::vector<RecordWrite> claims;
  for (auto& [name, value] : std::exchange(received_, {})) {
    claims.push_back({name.first, name.second, std::move(value)});
  }
  return claims;
}

}  // namespace muster::cluster
