#pragma once

#include <cstdint>

#include "base/endpoint.hpp"
#include "base/prefix.hpp"

namespace muster::lb {

/// Returns the endpoint of the VIP that the self-test uses. Any address of the range may belong to
/// an app, so only this port is reserved. An app that declares the same endpoint takes precedence.
inline Endpoint probe_endpoint(const Prefix& range) {
  constexpr std::uint16_t kProbeVipPort = 61421;
  return {range.address, *Port::from(kProbeVipPort)};
}

}  // namespace muster::lb
