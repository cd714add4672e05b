#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "daemon/http/router.hpp"
#include "daemon/lb/vip_collector.hpp"
#include "daemon/lb/vip_feed.hpp"

namespace muster::daemon {

class ClusterState;

/// Serves /v1/vips. `balancer` is null if load balancing is disabled, and the responses then show
/// the VIPs that the node would serve.
class VipsApi {
 public:
  VipsApi(boost::asio::any_io_executor control, const ClusterState& state,
          const lb::Balancer* balancer, lb::Policy default_policy);

  Reply list(const Request& request) const;
  /// Serves `?since=N&open=ID,ID`, the changes after version N, and `?since=0&first=M`, the first M
  /// VIPs. All clients share one sample of the VIPs, which is refreshed at most every 2 s and only
  /// on request. Clients that have the same version also share the response.
  Reply changes(const Request& request);

 private:
  /// Completes a list of VIPs on a worker.
  using Sample = std::function<VipCollector::Collected()>;
  struct Selection {
    std::uint64_t since = 0;
    std::size_t first = 0;  // 0 selects all VIPs
    std::set<std::uint64_t> open = {};
    VipFilter filter;
  };

  Sample start_sample(std::vector<Vip> vips, VipCollector::Detail detail) const;
  bool start_refresh(TimePoint now);
  void refresh_feed(const Sample& sample);
  HttpResponse feed_response(const Selection& selection);

  boost::asio::any_io_executor control_;
  const ClusterState& state_;
  const lb::Balancer* balancer_;
  lb::Policy default_policy_;
  std::atomic<Duration> refresh_cost_{Duration{0}};

  // The control thread owns these members.
  std::uint64_t latest_change_ = 0;
  TimePoint changed_at_{};
  TimePoint refreshed_at_{};

  // The thread of the lists owns these members.
  VipFeed feed_;
  std::map<std::pair<std::uint64_t, std::size_t>, HttpResponse> cache_;  // by `since` and `first`
};

}  // namespace muster::daemon
