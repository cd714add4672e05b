#pragma once

// Converts address families and addresses to and from rtnetlink's representation.

#include <algorithm>
#include <optional>
#include <sys/socket.h>

#include "base/endpoint.hpp"
#include "base/io/netlink.hpp"

namespace muster::lb::routes {

inline unsigned char af_of(Family family) noexcept {
  return family == Family::v4 ? AF_INET : AF_INET6;
}

inline std::optional<IpAddress> address_of(netlink::Bytes bytes) {
  if (bytes.size() == 4) {
    IpAddress::V4 v4{};
    std::copy(bytes.begin(), bytes.end(), v4.begin());
    return IpAddress{v4};
  }
  if (bytes.size() == 16) {
    IpAddress::V6 v6{};
    std::copy(bytes.begin(), bytes.end(), v6.begin());
    return IpAddress{v6};
  }
  return std::nullopt;
}

}  // namespace muster::lb::routes
