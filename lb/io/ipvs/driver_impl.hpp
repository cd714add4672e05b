#pragma once

// Private to driver.cpp, apply.cpp and upkeep.cpp.

#include <array>
#include <cstddef>
#include <map>
#include <mutex>
#include <optional>
#include <random>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/io/netlink.hpp"
#include "base/rng.hpp"
#include "lb/io/ipvs/cleanup.hpp"
#include "lb/io/ipvs/guards.hpp"
#include "lb/io/ipvs/kernel.hpp"
#include "lb/io/ipvs/messages.hpp"
#include "lb/io/ipvs/plan.hpp"
#include "lb/io/kernel/conntrack.hpp"
#include "lb/io/kernel/driver.hpp"
#include "lb/io/kernel/monitor.hpp"
#include "lb/io/kernel/routes.hpp"
#include "lb/io/kernel/unanswered.hpp"

namespace muster::lb {

/// Driver `ipvs`, with a guard around IPVS: docs/adr/011-ipvs-and-its-guard.md.
class IpvsDriver final : public Driver {
 public:
  IpvsDriver(const std::string& table, const std::string& helper) {
    layout_.table = ipvs::guard_table(table);
    layout_.helper = helper;
  }

  Result<Capabilities> open(const DriverConfig& config) override;
  Result<KernelState> read() override;
  void adopt(const KernelState& state) override;
  Result<void> apply(const Transaction& transaction) override;
  Result<std::size_t> publish_routes(const RouteSources& sources) override;
  RouteSources find_sources() override;
  Result<std::size_t> flush_udp(const StaleJudge& judge) override { return flush_stale_udp(judge); }
  int unanswered_fd() const noexcept override { return unanswered_ ? unanswered_->fd() : -1; }
  std::vector<Unanswered> take_unanswered() override {
    return unanswered_ ? unanswered_->drain() : std::vector<Unanswered>{};
  }
  int monitor_fd() const noexcept override { return monitor_ ? monitor_->fd() : -1; }
  bool drain_monitor() override { return monitor_ && monitor_->drain(); }
  bool take_firewall_change() override { return monitor_ && monitor_->take_others(); }
  bool take_address_change() override { return monitor_ && monitor_->take_addresses(); }
  std::optional<Result<ForwardOutcome>> keep_own_forward(
      const forward::Acceptance& acceptance) override;
  Result<std::size_t> retire_others() override;
  Result<std::size_t> present() override { return ipvs::present(layout_); }
  Result<std::size_t> held_connections() override { return ipvs::held_connections(layout_); }
  Result<std::vector<std::string>> cleanup() override;
  std::string detail() const override { return detail_; }

 private:
  std::string_view scheduler_of(Policy policy) const;
  Policy policy_of(std::string_view scheduler) const;
  bool outside_range(const IpAddress& address) const;
  routes::Route route_to(const Prefix& destination, const IpAddress& source) const;
  std::optional<IpAddress> source_of(Family family) const {
    return family == Family::v4 ? sources_.v4 : sources_.v6;
  }

  Result<ipvs::Guard::Opened> open_guard();
  Result<void> probe_ipvs();
  Result<ipvs::Wish> fit(const Transaction& transaction) const;
  Result<void> write_guard(bool reset, const ipvs::Edits& edits);
  ipvs::Edits before(const ipvs::Wish& wish, bool reset) const;
  ipvs::Edits after(const ipvs::Wish& wish) const;
  Result<void> balance(const ipvs::Wish& wish, bool reset);
  void save_final_counts(const std::vector<ipvs::Change>& changes);
  void merge_final_counts(KernelState& state);
  void note_drains(const std::vector<ipvs::Change>& changes);
  Result<void> route_addresses(const std::vector<IpAddress>& addresses);
  bool is_claimed(const ipvs::Kept& kept) const;
  Result<void> mend_claims();
  bool is_due(const Vip& vip, const Endpoint& backend, TimePoint now);
  Result<std::size_t> sweep();
  std::set<IpAddress> addresses_wanted() const;

  DriverConfig config_;
  ipvs::Layout layout_;
  std::optional<ipvs::Link> ipvs_;
  std::optional<netlink::Socket> routes_;
  std::optional<Monitor> monitor_;
  std::unique_ptr<ipvs::Guard> guard_;
  bool other_guard_ = true;  // may be there; the worker's
  std::optional<UnansweredWatch> unanswered_;
  std::string detail_;
  RouteSources found_;    // by find_sources()
  RouteSources sources_;  // as publish_routes() was told
  std::map<Family, routes::Uplink> uplinks_;
  Rng order_{std::random_device{}()};  // of backends that join together: this node's own

  AppliedTable shadow_;  // what apply() was asked for, as the caller numbers slots
  ipvs::Known known_;    // what that has become in the kernel
  /// Until when a backend of weight 0 may keep its connections.
  std::map<std::pair<Vip, Endpoint>, TimePoint> drains_;

  std::mutex final_counts_mutex_;
  /// Counters of the backends that were removed since the last read().
  std::map<std::pair<Vip, Endpoint>, std::uint64_t> final_counts_;
};

}  // namespace muster::lb
