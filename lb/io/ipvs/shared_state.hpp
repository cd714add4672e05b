#pragma once

#include <mutex>

#include "lb/io/ipvs/guards.hpp"
#include "lb/io/ipvs/messages.hpp"

namespace muster::lb {

/// Everything that both the ipvs driver's writer and its reader use.
struct IpvsSharedState {
  // These are constant once the driver is open.
  DriverConfig config;
  ipvs::Layout layout;
  std::unique_ptr<ipvs::Guard> guard;  // it states which functions the reader may call

  std::mutex final_counts_mutex;
  /// Counters of the backends that were removed since the last read.
  std::map<std::pair<Vip, Endpoint>, std::uint64_t> final_counts;

  std::string_view scheduler_of(Policy policy) const {
    return ipvs::scheduler_for(policy, config.scheduler);
  }
  /// For an unknown scheduler, returns a policy that differs from the default, to cause a repair.
  Policy policy_of(std::string_view scheduler) const {
    for (const Policy policy :
         {Policy::random, Policy::round_robin, Policy::source_hash, Policy::least_connections}) {
      if (scheduler == scheduler_of(policy)) return policy;
    }
    return config.policy == Policy::round_robin ? Policy::random : Policy::round_robin;
  }
};

std::unique_ptr<Driver> make_ipvs_writer(std::shared_ptr<IpvsSharedState> shared, ipvs::Link link,
                                         netlink::Socket routes, Monitor monitor);

}  // namespace muster::lb
