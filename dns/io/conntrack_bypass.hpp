#pragma once

#include <condition_variable>
#include <map>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include <prometheus/gauge.h>
#include <prometheus/registry.h>

#include "base/endpoint.hpp"
#include "dns/core/loop_probe.hpp"
#include "dns/io/bypass_table.hpp"

namespace muster::dns {

/// Exempts loopback DNS from conntrack, so that queries neither fill the table nor fail when it is
/// full.
///
/// Untracked packets are not translated, and match neither `ct state new` nor `established`. The
/// exemption would therefore break some firewalls. A dedicated thread probes each address every
/// second, exempts it only while that is harmless, and repairs the rules.
class ConntrackBypass {
 public:
  /// `listen` are the server's addresses, and `probe` is its LoopProbe. The rules activate
  /// conntrack, so unless `conntrack_in_use`, they are added only once it has entries.
  ConntrackBypass(const std::vector<Endpoint>& listen, LoopProbe probe, bool conntrack_in_use,
                  prometheus::Registry& registry);
  /// Removes the rules, because nothing would adapt them to the firewall.
  ~ConntrackBypass();
  ConntrackBypass(const ConntrackBypass&) = delete;
  ConntrackBypass& operator=(const ConntrackBypass&) = delete;

 private:
  void run();
  Result<void> reconcile(netlink::Socket& socket);
  /// Returns why the address must stay tracked, or an empty string.
  std::string find_obstacle(const IpAddress& address, bool exempt) const;
  /// Returns false if the object is being destroyed.
  bool pause();
  bool should_probe(bool exempt) const noexcept;

  BypassPlan plan_;
  std::map<IpAddress, std::string> logged_obstacles_;
  LoopProbe probe_;
  bool conntrack_in_use_;
  unsigned rounds_since_change_ = 0;
  std::uint32_t checked_generation_ = 0;  // of the ruleset, when the tables last matched `plan_`
  prometheus::Gauge& exempt_addresses_;
  std::mutex mutex_;
  std::condition_variable stop_requested_;
  bool stopping_ = false;  // guarded by mutex_
  std::thread thread_;
};

}  // namespace muster::dns
