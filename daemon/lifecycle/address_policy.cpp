#include "daemon/lifecycle/address_policy.hpp"

namespace muster::daemon {

bool AddressPolicy::needs_detection(const Current& current, TimePoint now) {
  if (!current.interface) return true;
  last_interface_ = current.interface;
  // An address at which other nodes reach this one is correct, regardless of the routing table.
  if (current.has_peers && confirmed_) {
    candidate_.reset();
    return false;
  }
  return candidate_ || now >= next_recheck_;
}

bool AddressPolicy::should_move(const Current& current, const std::optional<Detected>& detected,
                                TimePoint now) {
  next_recheck_ = now + kRecheckInterval;
  const bool unchanged = detected && detected->address == current.address;
  if (unchanged && detected->from_target) confirmed_ = true;
  // The default route is only a guess, so it does not displace an address that is still assigned.
  if (!detected || unchanged || (current.interface && !detected->from_target)) {
    candidate_.reset();
    return false;
  }
  if (candidate_ != detected->address) {
    candidate_ = detected->address;
    candidate_since_ = now;
  }
  return now - candidate_since_ >= delay_for(current, *detected) && may_restart(now);
}

Duration AddressPolicy::delay_for(const Current& current, const Detected& detected) const {
  // DHCP clients assign a link-local address while they have no lease.
  if (detected.address.is_link_local()) return kFallbackDelay;
  if (!current.address) return kReplacementDelay;
  if (current.interface) return confirmed_ ? kFallbackDelay : kReplacementDelay;
  const bool replaces = detected.interface == last_interface_ &&
                        detected.address.family() == current.address->family();
  return replaces ? kReplacementDelay : kFallbackDelay;
}

void AddressPolicy::record_restart(TimePoint now) {
  backoff_.record_restart(now);
  confirmed_ = false;
  candidate_.reset();
  next_recheck_ = {};
}

}  // namespace muster::daemon
