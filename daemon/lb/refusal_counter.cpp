#include "daemon/lb/refusal_counter.hpp"

#include <algorithm>
#include <utility>

#include "base/io/local_addresses.hpp"
#include "base/task_identity.hpp"

namespace muster::daemon {

std::vector<RefusedFlow> to_flows(const lb::ConnectionsByClient& counts) {
  std::vector<RefusedFlow> flows;
  std::vector<IpAddress> host;
  for (const auto& [flow, count] : counts) {
    if (count == 0) continue;
    if (host.empty()) host = local_addresses();
    flows.push_back({flow.first, flow.second, count, std::ranges::count(host, flow.first) > 0});
  }
  return flows;
}

std::vector<RefusedFlow> RefusalCounter::take_sample(Result<lb::nft::Refusals> totals) {
  if (!totals) return {};
  auto previous = std::exchange(previous_, *totals);
  if (!previous) return {};
  for (auto& [flow, total] : *totals) {
    const std::uint64_t before = (*previous)[flow];
    // A lower value means that the counter has started again.
    if (total >= before) total -= before;
  }
  return to_flows(*totals);
}

void FlowNames::record(const ClusterDelta& delta, const std::optional<IpAddress>& self) {
  for (const auto& [before, after] : delta.tasks) {
    const Task& task = after != nullptr ? *after : *before;
    if (std::ranges::count(task.agent_addresses, self) == 0) continue;
    for (const IpAddress& address : task.addresses) {
      containers_.erase(address);
      if (after == nullptr || std::ranges::count(task.agent_addresses, address) > 0) continue;
      containers_.emplace(address, app_id_of(task));
    }
  }
  for (const auto& [before, after] : delta.vips) {
    for (const auto family : {&VipAllocation::v4, &VipAllocation::v6}) {
      if (const auto address = before != nullptr ? (*before).*family : std::nullopt) {
        // Another name may already have taken over the address.
        const auto known = allocations_.find(*address);
        if (known != allocations_.end() && known->second->name == before->name)
          allocations_.erase(known);
      }
      if (const auto address = after != nullptr ? (*after).*family : std::nullopt) {
        allocations_.insert_or_assign(*address, after);
      }
    }
  }
}

std::string FlowNames::caller_of(const RefusedFlow& flow) const {
  const auto container = containers_.find(flow.client);
  if (container != containers_.end()) return container->second;
  return flow.is_from_host ? "" : flow.client.to_string();
}

VipLabel FlowNames::label_of(const Vip& vip) const {
  VipLabel label{vip.endpoint.address, vip.endpoint.port, vip.protocol};
  const auto allocation = allocations_.find(vip.endpoint.address);
  if (allocation != allocations_.end()) label.host = allocation->second->name;
  return label;
}

}  // namespace muster::daemon
