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

namespace muster::daemon {

/// Finds the declared VIPs that cannot serve: no task is healthy, or the healthy tasks are all on
/// dead hosts or fail every connection. The cost is proportional to the changes.
class UnservedVips {
 public:
  /// An app that is deployed in place is away for less.
  static constexpr std::chrono::seconds kServed{60};
  /// The delay for a VIP whose healthy tasks are unreachable. A task without a health check counts
  /// as healthy before it opens its port.
  static constexpr std::chrono::seconds kUnreachable{30};
  /// One that has not served yet may have much to load before its first health check passes.
  static constexpr std::chrono::minutes kNew{10};
  /// One that no task declares for so long was removed. Until then its app may be failing at every
  /// start, and what is known of it stays.
  static constexpr std::chrono::minutes kRemoved{2};
  static constexpr std::size_t kNamed = 3;

  void note(const ClusterDelta& delta, TimePoint now);

  struct Found {
    std::vector<std::string> names;  // `web.marathon:80`, kNamed at most
    std::size_t count = 0;
  };
  /// The result of Balancer::check_outages().
  using ConnectionOutages = std::map<std::string, TimePoint>;
  /// Returns the VIPs whose outage has lasted longer than its delay. `lost_agents` are unreachable
  /// for Mesos although their hosts are not known to be down, so their tasks may still serve.
  Found look(TimePoint now, const ConnectionOutages& connection_outages = {},
             const std::set<AgentId>& lost_agents = {});

 private:
  struct Instances {
    int declare = 0;
    int fit = 0;
    std::map<AgentId, int> last_resort = {};  // healthy, but marked host_down
    bool served = false;
    bool touched = false;  // by the delta in work
  };
  using Vips = std::map<VipLabel, Instances>;
  void count(const Task& task, int more, std::vector<Vips::value_type*>& touched);

  struct Outage {
    TimePoint since;                // later by the time in which nothing declared it
    std::optional<TimePoint> gone;  // nothing does, since then
  };
  void judge(Vips::value_type& vip, TimePoint now);
  static Duration delay_for(const Instances& instances);

  Vips vips_;  // without their policies
  std::map<VipLabel, Outage> unserved_;
};

}  // namespace muster::daemon
