#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/cluster_delta.hpp"
#include "base/result.hpp"
#include "lb/core/connect_attempts.hpp"
#include "lb/io/nft/refusals.hpp"

namespace muster::daemon {

/// The connections of one client to one VIP that the kernel has refused since the previous sample.
struct RefusedFlow {
  IpAddress client;
  Vip vip;
  std::uint64_t count = 0;
  bool is_from_host = false;
};

/// Converts counts by client to flows, and omits those of zero.
std::vector<RefusedFlow> to_flows(const lb::ConnectionsByClient& counts);

/// Converts the kernel's totals to increases. One thread at a time may use it.
class RefusalCounter {
 public:
  /// The first totals are the baseline, because the kernel's counters outlive the daemon. After a
  /// failed read, the next sample covers both intervals.
  std::vector<RefusedFlow> take_sample(Result<lb::nft::Refusals> totals);

 private:
  std::optional<lb::nft::Refusals> previous_;
};

/// Finds the names of a refused flow's client and VIP, without a search.
class FlowNames {
 public:
  /// `self` is this node's address.
  void record(const ClusterDelta& delta, const std::optional<IpAddress>& self);

  /// Returns an app ID or an address, or an empty string for the host's processes.
  std::string caller_of(const RefusedFlow& flow) const;
  /// Also works for a VIP without tasks, which the load balancer's table lacks.
  VipLabel label_of(const Vip& vip) const;

 private:
  std::map<IpAddress, std::string> containers_;  // the app IDs of this node's containers
  std::map<IpAddress, std::shared_ptr<const VipAllocation>> allocations_;
};

}  // namespace muster::daemon
