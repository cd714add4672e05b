#include "edge/core/slots.hpp"

#include <algorithm>

namespace muster::edge {
namespace {

constexpr std::size_t kMaxOversize = 4;  // a multiple of the required size

}  // namespace

SlotPlan assign_slots(const std::set<Endpoint>& wanted, Slots& slots) {
  SlotPlan plan;
  std::set<Endpoint> unplaced = wanted;
  std::vector<std::size_t> draining;
  std::vector<std::size_t> unused;
  std::vector<std::size_t> idle;
  for (std::size_t i = 0; i < slots.size(); ++i) {
    if (slots[i].enabled && (!slots[i].endpoint || unplaced.erase(*slots[i].endpoint) == 0))
      draining.push_back(i);
  }
  for (std::size_t i = 0; i < slots.size(); ++i) {
    Slot& slot = slots[i];
    if (slot.enabled) continue;
    if (slot.endpoint && unplaced.erase(*slot.endpoint) > 0) {
      slot.enabled = true;
      slot.busy = false;
      plan.changes.push_back({i, false});
    } else if (!slot.busy) {
      (slot.endpoint ? idle : unused).push_back(i);
    }
  }
  unused.insert(unused.end(), idle.begin(), idle.end());
  std::size_t next = 0;
  for (const Endpoint& at : unplaced) {
    if (next == unused.size()) break;
    slots[unused[next]] = {at, true, false};
    plan.changes.push_back({unused[next++], true});
  }
  plan.missing = unplaced.size() - next;
  for (const std::size_t i : draining) {
    slots[i].enabled = false;
    slots[i].busy = true;
    plan.changes.push_back({i, false});
  }
  return plan;
}

std::vector<std::optional<Endpoint>> slot_addresses(const std::set<Endpoint>& instances,
                                                    const Slots& running, std::size_t size) {
  std::set<Endpoint> unplaced = instances;
  std::vector<std::optional<Endpoint>> addresses;
  addresses.reserve(std::max(size, running.size()));
  for (const Slot& slot : running) {
    const bool stays = slot.enabled && slot.endpoint && unplaced.erase(*slot.endpoint) > 0;
    addresses.push_back(stays ? slot.endpoint : std::nullopt);
  }
  while (!addresses.empty() && !addresses.back()) addresses.pop_back();
  if (addresses.size() > size) std::erase(addresses, std::nullopt);
  addresses.resize(std::max(size, instances.size()));
  auto next = unplaced.begin();
  for (std::optional<Endpoint>& address : addresses) {
    if (!address && next != unplaced.end()) address = *next++;
  }
  return addresses;
}

std::size_t backend_size_for(std::size_t instances, std::size_t now) noexcept {
  const std::size_t needed = std::max(kSpareSlots, 2 * instances + 2);
  return now >= needed && now <= kMaxOversize * needed ? now : needed;
}

}  // namespace muster::edge
