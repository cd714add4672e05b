#include "lb/core/vip_status.hpp"

#include <algorithm>

#include "lb/core/canary.hpp"
#include "lb/core/direct_return.hpp"
#include "lb/core/vip_table.hpp"

namespace muster::lb {

VipStatus planned_status(const VipTable& table, const Vip& vip) {
  VipStatus status{.name = table.name_of(vip), .vip = vip, .backends = {}};
  auto service = table.warmed_up(vip);
  if (!service) return status;
  status.policy = service->policy;
  status.affinity_seconds = service->affinity_seconds;
  if (table.direct_return_vips().contains(vip)) {
    status.direct_return =
        ReturnMode{find_unsupported(table, vip, {}).value_or(MasqueradeReason::disabled)};
  }
  const auto starting = table.slow_start().starting(vip);
  const auto standby = table.standby(vip);
  const auto host_endpoints = table.host_endpoints(vip);
  const auto percents = table.canary_percents(vip);
  auto sources = table.entry_sources(vip);
  const auto faults = table.faults(vip);
  status.backends.reserve(service->backends.size());
  for (const auto& [endpoint, weight] : service->backends) {
    const VipTable::Fault fault =
        faults.contains(endpoint) ? faults.at(endpoint) : VipTable::Fault{};
    // A failing backend keeps its weight if too many others are ejected.
    const bool is_ejected = weight == 0 && fault.failure && is_ejection(*fault.failure);
    status.backends.push_back({.endpoint = endpoint,
                               .weight = weight,
                               .rests = is_ejected,
                               .starts = starting.contains(endpoint),
                               .stands_by = std::ranges::binary_search(standby, endpoint),
                               .host_down = fault.host_down,
                               .last_resort = fault.last_resort,
                               .fails = fault.failure.has_value(),
                               .refuses = fault.refuses()});
    if (percents.contains(endpoint)) status.backends.back().canary_percent = percents.at(endpoint);
    if (auto source = sources.extract(endpoint)) {
      status.backends.back().source = std::move(source.mapped());
    }
    if (const auto host = host_endpoints.find(endpoint); host != host_endpoints.end()) {
      status.backends.back().host_endpoint = host->second;
    }
  }
  if (service->canary) status.canary_percent = service->canary->percent;
  status.is_split = is_split(*service);
  apply_split(*service);
  Weights weights;
  for (const auto& [endpoint, weight] : service->backends) weights.emplace(endpoint, weight);
  set_shares(status, weights);
  return status;
}

VipStatus brief_status(const VipTable& table, const Vip& vip) {
  auto service = table.warmed_up(vip);
  if (!service) return {.name = {}, .vip = vip, .backends = {}};
  VipStatus status{.name = std::move(service->name), .vip = vip, .backends = {}};
  status.backends.reserve(service->backends.size());
  for (const auto& [endpoint, weight] : service->backends) {
    status.backends.push_back({.endpoint = endpoint, .weight = weight});
  }
  return status;
}

ReturnMode current_return_mode(const VipStatus& planned,
                               const std::map<Vip, ReturnMode>& installed) {
  const auto found = installed.find(planned.vip);
  if (found == installed.end()) return {MasqueradeReason::pending};
  // Without a usable backend, the VIP refuses connections, so it masquerades none.
  const bool is_refusing = std::ranges::none_of(
      planned.backends, [](const VipStatus::B& backend) { return backend.weight > 0; });
  return found->second.reason == MasqueradeReason::pending && is_refusing ? ReturnMode{}
                                                                          : found->second;
}

void set_shares(VipStatus& status, const Weights& weights) {
  double total = 0;
  for (const auto& [endpoint, weight] : weights) total += weight;
  for (VipStatus::B& backend : status.backends) {
    const auto weight = weights.find(backend.endpoint);
    backend.share = weight != weights.end() && total > 0 ? weight->second / total : 0;
  }
}

void compare_with_kernel(VipStatus& status, const std::vector<Endpoint>& in_kernel) {
  std::vector<bool> is_planned(in_kernel.size());
  for (VipStatus::B& backend : status.backends) {
    const auto found = std::ranges::lower_bound(in_kernel, backend.endpoint);
    const bool is_active = found != in_kernel.end() && *found == backend.endpoint;
    if (is_active) is_planned[static_cast<std::size_t>(found - in_kernel.begin())] = true;
    backend.pending = is_active != (backend.weight > 0);
    if (backend.pending) backend.weight = is_active ? 1 : 0;
  }
  for (std::size_t i = 0; i < in_kernel.size(); ++i) {
    if (is_planned[i]) continue;
    status.backends.push_back({.endpoint = in_kernel[i], .weight = 1, .pending = true});
  }
}

}  // namespace muster::lb
