#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/time.hpp"
#include "dns/core/query.hpp"
#include "dns/core/upstream.hpp"
#include "dns/core/upstream_health.hpp"

namespace muster::dns {

/// The upstreams of all zones and their health. Selects the upstreams for a query.
class UpstreamPool {
 public:
  /// The upstreams of one zone, as indexes into upstreams().
  struct Group {
    std::vector<std::size_t> members;
    bool ordered = false;  // otherwise the members are equivalent, and the fastest is preferred
  };

  /// Creates the pool with the upstreams for names outside all zones.
  UpstreamPool(const std::vector<Upstream>& defaults, bool ordered);

  /// `zone` is a name in wire format.
  void add_zone(const std::string& zone, const std::vector<Upstream>& upstreams, bool ordered);

  /// Lists each upstream once, even if several zones use it.
  const std::vector<Upstream>& upstreams() const noexcept { return upstreams_; }
  bool uses_tls(std::size_t upstream) const noexcept { return upstreams_[upstream].tls; }
  UpstreamHealth& health(std::size_t upstream) noexcept { return health_[upstream]; }
  const UpstreamHealth& health(std::size_t upstream) const noexcept { return health_[upstream]; }

  /// Returns the group of the longest matching zone, or the default group.
  const Group& group_for(const Query& query) const noexcept {
    return group_for(query.wire(), query.qtype);
  }
  /// Returns true if both pools have the same list of upstreams for the wire name and type.
  bool selects_same_upstreams(const UpstreamPool& other, std::string_view name,
                              std::uint16_t qtype) const;
  /// Returns the wire name of a zone that is forwarded to the upstream, preferably the root.
  std::string_view zone_of(std::size_t upstream) const noexcept;
  /// Fills `order` with the group's members, the best first. Ties keep the configured order.
  /// Looping upstreams are omitted, unless there is no other.
  void rank(TimePoint now, const Group& group, std::vector<std::size_t>& order) const;

 private:
  Group make_group(const std::vector<Upstream>& wanted, bool ordered);
  const Group& group_for(std::string_view name, std::uint16_t qtype) const noexcept;
  const Group& closest_group(std::string_view name) const noexcept;

  std::vector<Upstream> upstreams_;
  std::vector<UpstreamHealth> health_;
  Group default_group_;
  std::map<std::string, Group, std::less<>> zone_groups_;
};

}  // namespace muster::dns
