#pragma once

#include <chrono>
#include <cstddef>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/cluster_delta.hpp"
#include "base/time.hpp"

namespace muster::lb {

/// Finds the declared VIPs that cannot serve: no task is healthy, or the healthy tasks are all on
/// dead hosts or fail every connection. The cost is proportional to the changes.
class UnservedVips {
 public:
  /// The delay for a VIP that has served before. An in-place deployment takes less time.
  static constexpr std::chrono::seconds kServedDelay{60};
  /// The delay for a VIP whose healthy tasks are unreachable. A task without a health check counts
  /// as healthy before it opens its port.
  static constexpr std::chrono::seconds kUnreachableDelay{30};
  /// The delay for a new VIP, whose app may start slowly.
  static constexpr std::chrono::minutes kNewDelay{10};
  /// A VIP that no task declares for this long counts as removed. Until then, its app may be
  /// crashing at every start.
  static constexpr std::chrono::minutes kRemovedAfter{2};
  /// The assumed age of an outage that began before the daemon started.
  static constexpr std::chrono::seconds kInheritedAge{10};
  static constexpr std::size_t kMaxNames = 3;

  void apply(const ClusterDelta& delta, TimePoint now);
  /// Call it once, when the daemon has its first complete state. VIPs that cannot serve then have
  /// an unknown history. They do not get the delay of a new VIP, or a restart would hide an outage.
  void inherit_outages();

  struct Outages {
    std::vector<std::string> names;  // like `web.marathon:80`; at most kMaxNames
    std::size_t count = 0;
  };
  /// The result of Balancer::check_outages().
  using ConnectionOutages = std::map<std::string, TimePoint>;
  /// Returns the VIPs whose outage has lasted longer than its delay. `lost_agents` are unreachable
  /// for Mesos although their hosts are not known to be down, so their tasks may still serve.
  Outages check(TimePoint now, const ConnectionOutages& connection_outages = {},
                const std::set<AgentId>& lost_agents = {});

 private:
  struct Instances {
    int declaring = 0;
    int usable = 0;
    std::map<AgentId, int> last_resort = {};  // healthy, but marked host_down
    bool served = false;
    bool touched = false;  // by the current delta
  };
  using Vips = std::map<VipLabel, Instances>;
  void count(const Task& task, int change_by, std::vector<Vips::value_type*>& touched);

  struct Outage {
    TimePoint since;  // excludes the time during which no task declared the VIP
    std::optional<TimePoint> undeclared_since;  // since when no task declares the VIP
  };
  void update_outage(Vips::value_type& vip, TimePoint now);
  static Duration delay_for(const Instances& instances);

  Vips vips_;  // without their policies
  std::map<VipLabel, Outage> unserved_;
};

}  // namespace muster::lb
