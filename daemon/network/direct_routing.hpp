#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/member.hpp"
#include "network/io/direct/direct_router.hpp"
#include "network/io/overlay/overlay.hpp"

namespace muster::daemon {

/// Implements `network.direct`: offers direct routes to other nodes, reads their offers, and adds
/// the routes that DirectRouter selects to the overlay's desired state.
class DirectRouting {
 public:
  /// Calls `on_change` when add_to() would give a different result.
  DirectRouting(const boost::asio::any_io_executor& control, std::function<void()> on_change)
      : router_{control, std::move(on_change)} {}

  /// Sets the mode and reads the interface that has the address `self`. Returns true if either
  /// changed.
  bool refresh(const std::string& mode, const IpAddress& self);
  /// `kernel` is the overlay's status, or null before its first update.
  void add_to(network::OverlaySpec& spec, const std::vector<Member>& members,
              const network::Overlay::Status* kernel);
  /// Ends all probes, whose timer would keep the event loop running.
  void stop() { router_.set_peers({}, {}); }

  bool is_enabled() const noexcept { return mode_ != network::DirectMode::off; }
  /// Returns the encoded offer, or an empty string while direct traffic would be dropped here.
  std::string offer() const { return offer_ ? encode(*offer_) : std::string{}; }
  network::PathReason reason(const IpAddress& node) const;
  std::string describe_path(const IpAddress& node) const;
  std::uint64_t fallbacks() const noexcept { return router_.fallbacks(); }

 private:
  using Peers = std::map<IpAddress, network::DirectRouter::Peer>;
  Peers read_offers(const std::vector<Member>& members, const network::OverlaySpec& spec,
                    network::DirectSenders& senders);

  network::DirectRouter router_;
  network::DirectMode mode_ = network::DirectMode::off;
  std::optional<network::Uplink> uplink_;  // empty while the mode is off
  std::optional<network::DirectOffer> offer_;
  std::set<IpAddress> live_nodes_;
};

}  // namespace muster::daemon
