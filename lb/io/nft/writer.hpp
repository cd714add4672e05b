#pragma once

#include <span>

#include "lb/io/nft/route_publisher.hpp"

namespace muster::lb {

/// The control thread's part of the nft driver.
class NftWriter final : public Driver {
 public:
  NftWriter(std::shared_ptr<NftSharedState> shared, netlink::Socket nft, netlink::Socket routes,
            Monitor monitor)
      : shared_{std::move(shared)},
        nft_{std::move(nft)},
        routes_{*shared_, std::move(routes)},
        monitor_{std::move(monitor)} {}

  PolicyChoice choose_policy(Policy requested, bool is_split) const override;
  bool needs_samples() const override { return !counted_vips_.empty(); }
  std::optional<OpenCounts> read_open_connections(const Vip&) override { return std::nullopt; }
  void adopt(const KernelState& state) override;
  bool untouched() override {
    return untouched_ && shared_->minimal_events == shared_->allows_minimal_events();
  }
  Result<void> apply(const Transaction& transaction) override;
  RouteSources find_sources(const RouteSources& before) override {
    return routes::find_sources(routes_.socket(), before);
  }
  Result<std::size_t> publish_routes(const RouteSources& sources) override {
    return routes_.publish(sources, nft_, monitor_);
  }
  bool routes_outdated() const override { return routes_.is_outdated(); }
  int monitor_fd() const noexcept override { return monitor_.fd(); }
  ForeignChanges drain_monitor() override;
  std::string detail() const override { return detail_; }

  /// Like clean_up_nft(), but with this writer's sockets, because a namespace's source has no
  /// others.
  Result<std::vector<std::string>> clean_up();

 private:
  Result<void> apply_atomically(const Transaction& transaction);
  Result<void> apply_after(std::span<const Command> orphan_drops, const Transaction& transaction);
  Result<void> add_optional_rules(netlink::Writer& out, const Transaction& transaction);
  Result<void> commit_commands(netlink::Writer& out, std::span<const Command> commands);
  void track_vips(const Transaction& transaction);

  std::shared_ptr<NftSharedState> shared_;
  netlink::Socket nft_;
  NftRoutePublisher routes_;
  Monitor monitor_;
  std::set<SizeClass> classes_;
  CountedVips counted_vips_;
  bool untouched_ = false;
  std::string detail_;
};

}  // namespace muster::lb
