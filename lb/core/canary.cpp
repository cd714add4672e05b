#include "lb/core/canary.hpp"

#include <algorithm>
#include <array>
#include <map>
#include <vector>

#include "base/canary_label.hpp"
#include "lb/core/slots.hpp"

namespace muster::lb {
namespace {

/// The multiples of 100 make a percentage exact. Larger size classes are powers of two.
constexpr std::array<std::uint32_t, 9> kSplitSizes{100,  200,  300,  400,      500,
                                                   1024, 2048, 4096, kMaxSlots};

std::vector<Backend> active_backends(const Service& service, bool of_canary) {
  std::vector<Backend> backends;
  for (const Backend& backend : service.backends) {
    if (backend.weight > 0 && is_canary(service, backend.endpoint) == of_canary) {
      backends.push_back(backend);
    }
  }
  return backends;
}

/// Returns true if rounding to whole slots distorts the backends' shares little or not at all.
bool fits_evenly(const std::vector<Backend>& backends, std::uint32_t slots) {
  return slots >= kSlotsPerBackend * backends.size() || slots % lb::slot_count(backends) == 0;
}

}  // namespace

Side side_of(const Candidate& candidate) {
  if (!candidate.canary_percent) return Side::main;
  return *candidate.canary_percent > 0 ? Side::canary : Side::standby;
}

std::uint8_t canary_percent(const Candidates& candidates) {
  std::map<TaskPreference, std::map<std::uint8_t, std::size_t>> votes;
  for (const auto& [endpoint, candidate] : candidates) {
    const std::uint8_t percent = candidate.canary_percent.value_or(0);
    if (percent > 0) ++votes[candidate.preference][percent];
  }
  if (votes.empty()) return 0;
  const auto count_of = [](const auto& vote) { return vote.second; };
  return std::ranges::max_element(votes.begin()->second, {}, count_of)->first;
}

bool is_canary(const Service& service, const Endpoint& backend) {
  return service.canary && std::ranges::binary_search(service.canary->backends, backend);
}

bool is_split(const Service& service) {
  return service.canary && !active_backends(service, true).empty() &&
         !active_backends(service, false).empty();
}

void apply_split(Service& service) {
  if (!service.canary) return;
  const std::vector<Backend> canaries = active_backends(service, true);
  const std::vector<Backend> others = active_backends(service, false);
  if (canaries.empty() || others.empty() || canaries.size() + others.size() > kMaxSlots) return;

  // 100 percent is a split only while the kernel has kept backends from an earlier run.
  const std::uint32_t percent =
      std::min<std::uint32_t>(service.canary->percent, kMaxCanaryPercent - 1);
  const auto canary_slots = [percent](std::uint32_t size) {
    return (size * percent + kMaxCanaryPercent / 2) / kMaxCanaryPercent;
  };
  const auto* const fitting = std::ranges::find_if(kSplitSizes, [&](std::uint32_t size) {
    return size >= service.slot_count && fits_evenly(canaries, canary_slots(size)) &&
           fits_evenly(others, size - canary_slots(size));
  });
  const std::uint32_t size = fitting != kSplitSizes.end() ? *fitting : kMaxSlots;
  // Every backend needs a slot.
  const auto for_canaries = static_cast<std::uint32_t>(
      std::clamp<std::size_t>(canary_slots(size), canaries.size(), size - others.size()));
  const std::vector<std::uint32_t> canary_quotas = slot_quotas(canaries, for_canaries);
  const std::vector<std::uint32_t> other_quotas = slot_quotas(others, size - for_canaries);
  auto next_canary = canary_quotas.begin();
  auto next_other = other_quotas.begin();
  for (Backend& backend : service.backends) {
    if (backend.weight == 0) continue;
    auto& next = is_canary(service, backend.endpoint) ? next_canary : next_other;
    backend.weight = static_cast<std::uint16_t>(*next++);
  }
  service.slot_count = size;
}

}  // namespace muster::lb
