#pragma once

#include <algorithm>
#include <array>
#include <string_view>

namespace muster::lb {

/// What a driver cannot do on any kernel. Each field is the explanation for users, or is empty if
/// the driver has the feature. A test compares docs/reference/data-plane.md with these values.
struct DriverLimits {
  std::string_view driver;
  std::string_view syn_failover = {};
  std::string_view least_connections = {};
  std::string_view direct_return = {};
  std::string_view late_responses = {};  // to a client that has half-closed its connection
};

inline constexpr DriverLimits kNftLimits{.driver = "nft"};
inline constexpr DriverLimits kIpvsLimits{
    .driver = "ipvs",
    .syn_failover = "IPVS cannot move a connection to another backend after its first packet",
    .direct_return = "it needs the driver nft or bpf",
    .late_responses =
        "IPVS expires a connection 60 s after the client half-closes it, so a later response is "
        "lost; this timeout is not configurable"};
inline constexpr DriverLimits kBpfLimits{
    .driver = "bpf", .least_connections = "least_connections needs the nft or ipvs driver"};
inline constexpr std::array kDriverLimits{kNftLimits, kIpvsLimits, kBpfLimits};

/// An unknown name has no limits and an empty `driver`.
constexpr DriverLimits limits_of(std::string_view driver) {
  const auto* found = std::ranges::find(kDriverLimits, driver, &DriverLimits::driver);
  return found == kDriverLimits.end() ? DriverLimits{} : *found;
}

}  // namespace muster::lb
