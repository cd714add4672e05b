#include "gossip/core/dead_hosts.hpp"

#include <algorithm>
#include <functional>
#include <utility>

namespace muster::gossip {
namespace {

/// Returns true if a later member has the dead one's address. The receiver of a report would not
/// learn of that member while its daemon is stopped, and would take its host for dead.
bool has_successor(const MemberTable& table, const MemberTable::Entry& dead) {
  return std::ranges::any_of(table.entries(), [&](const MemberTable::Entry& other) {
    return other.epoch > dead.epoch && other.status != MemberStatus::host_down &&
           other.endpoint().address == dead.endpoint().address;
  });
}

}  // namespace

void send_dead_hosts(const MemberTable& table, const Endpoint& to, TimePoint now, Outbox& out) {
  if (table.alive() == table.entries().size()) return;
  std::vector<const MemberTable::Entry*> dead;
  for (const MemberTable::Entry& entry : table.entries()) {
    if (entry.status == MemberStatus::host_down && now - entry.since < kMaxDeadHostAge) {
      dead.push_back(&entry);
    }
  }
  std::ranges::stable_sort(dead, std::greater{}, &MemberTable::Entry::since);
  dead.resize(std::min(dead.size(), kMaxDeadHosts));
  Items items;
  std::size_t size = kItemsOverhead;
  for (const MemberTable::Entry* entry : dead) {
    if (has_successor(table, *entry)) continue;
    const auto age = std::chrono::ceil<std::chrono::seconds>(now - entry->since);
    Item item{DeadHost{{entry->head(), entry->profile}, static_cast<std::uint32_t>(age.count())}};
    const std::size_t item_size = encode_item(item).size();
    if (size + item_size > kMaxPayload && !items.items.empty()) {
      out.send(to, std::exchange(items, {}));
      size = kItemsOverhead;
    }
    items.items.push_back(std::move(item));
    size += item_size;
  }
  if (!items.items.empty()) out.send(to, items);
}

void DeadHostVerifier::on_report(const DeadHost& report, const MemberTable& table, TimePoint now,
                                 Outbox& out) {
  const NodeUid& uid = report.member.head.uid;
  const std::chrono::seconds age{report.down_seconds};
  if (age > kMaxDeadHostAge || table.find(uid) != nullptr) return;
  if (pending_.size() >= kMaxDeadHosts || pending_.contains(uid)) return;
  const MemberTable::Entry member = table.make_entry(report.member, now - age);
  for (const Endpoint& endpoint : table.ways(member)) out.send(endpoint, Probe{0, uid});
  for (const Endpoint& agent : table.agent_ways(member)) out.host_probes.push_back({uid, agent});
  pending_.emplace(uid, Pending{member, now + kProbeTimeout});
}

std::vector<MemberTable::Entry> DeadHostVerifier::take_confirmed(TimePoint now) {
  std::vector<MemberTable::Entry> confirmed;
  std::erase_if(pending_, [&](const auto& entry) {
    if (now < entry.second.deadline) return false;
    confirmed.push_back(entry.second.member);
    return true;
  });
  return confirmed;
}

}  // namespace muster::gossip
