// The part of Balancer that looks after what other programs' firewalls do to forwarded packets.

#include <algorithm>
#include <spdlog/spdlog.h>
#include <utility>

#include <boost/asio/post.hpp>

#include "base/text.hpp"
#include "lb/io/balancer_impl.hpp"

namespace muster::lb {
namespace {

/// Between two looks. One lists some hundred rules in a millisecond, and other programs change
/// theirs one by one; each change of ours is news, too, and looked at once more.
constexpr Duration kFirewallPause{200};
/// The same where nothing is mended but only told.
constexpr Duration kFirewallGlance{2000};

}  // namespace

/// `anyway`: also if nothing else is to be accepted than the last time.
void Balancer::Impl::keep_forward(bool anyway) {
  if (forwarding_) return;
  if (!host_->programmer().knows_kernel()) return forward_due_.reset();  // until it is compared
  forward::Acceptance acceptance;
  if (shared_.options.forward_accept) {
    acceptance = forward::accept(shared_.range_v4, shared_.range_v6, host_->programmer().applied());
  }
  acceptance.translated = capabilities_.driver != "ipvs";
  if (shared_.options.forward_accept) {
    forward::accept_containers(shared_.options.overlay, acceptance);
  }
  if (!shared_.options.outside.empty()) {
    acceptance.outside = {shared_.options.outside, {}, shared_.options.overlay.ranges};
    for (const auto& range : {shared_.range_v4, shared_.range_v6}) {
      if (range) acceptance.outside.vips.push_back(*range);
    }
  }
  if (!anyway && accepted_ == acceptance) return;
  accepted_ = acceptance;
  forwarding_ = true;
  forward_due_.reset();
  last_forward_ = Clock::now();
  asio::post(worker_, [weak = weak_from_this(), control = control_, &driver = host_->driver(),
                       acceptance = std::move(acceptance)] {
    const auto outcome = driver.keep_forward(acceptance);
    asio::post(control, [weak, outcome] {
      if (const auto self = weak.lock()) self->forward_kept(outcome);
    });
  });
}

void Balancer::set_overlay(forward::OverlayTraffic overlay) {
  impl_->set_overlay(std::move(overlay));
}

void Balancer::Impl::set_overlay(forward::OverlayTraffic overlay) {
  if (shared_.options.overlay == overlay) return;
  shared_.options.overlay = std::move(overlay);
  forward_later();
}

void Balancer::Impl::forward_later() {
  if (forward_due_) return;
  const Duration pause = shared_.options.forward_accept ? kFirewallPause : kFirewallGlance;
  forward_due_ = std::max<TimePoint>(Clock::now(), last_forward_ + pause);
  wake_.cancel();
}

void Balancer::Impl::forward_kept(const Result<ForwardOutcome>& outcome) {
  forwarding_ = false;
  wake_.cancel();
  if (!outcome) {
    shared_.metrics.error("forward");
    shared_.log.warn("lb: cannot read the firewall rules: " + outcome.error().message());
    return;
  }
  if (outcome->outside_error) {
    shared_.metrics.error("forward");
    shared_.log.warn("lb: cannot apply the nftables rules for lb.outside: " +
                     outcome->outside_error.message());
  }
  for (const std::string& refused : outcome->refused) {
    shared_.metrics.error("forward");
    shared_.log.warn("lb: cannot add a rule that accepts VIP traffic to firewall chain " + refused);
  }
  if (outcome->beyond > 0) {
    shared_.log.warn(
        "lb: too many firewall chains, or VIPs outside the VIP range, to manage accept rules "
        "for: " +
        std::to_string(outcome->beyond) + " skipped (see docs/limits.md)");
  }
  if (outcome->changed > 0 && outcome->standing.empty()) {
    spdlog::info("lb: removed the firewall rules that accepted VIP traffic");
  } else if (outcome->changed > 0) {
    spdlog::info("lb: added rules that accept VIP traffic to firewall chains {}",
                 join(outcome->standing));
  }
  dropping_ = outcome->dropping;
  if (!dropping_.empty()) {
    shared_.log.warn("lb: the firewall drops forwarded packets by default (" + join(dropping_) +
                     "), so containers that have their own IP address cannot reach VIPs unless a "
                     "rule accepts traffic from their bridge; set lb.forward_accept = true to let "
                     "muster manage an accept rule (see docs/data-plane.md)");
  }
  shared_.metrics.accepting.Set(static_cast<double>(outcome->standing.size()));
  shared_.metrics.dropping.Set(static_cast<double>(dropping_.size()));
  // What has changed meanwhile: a Vip outside the range.
  if (shared_.options.forward_accept) keep_forward(false);
}

}  // namespace muster::lb
