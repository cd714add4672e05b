#pragma once

#include <map>
#include <string>
#include <string_view>

#include "base/prefix.hpp"

namespace muster::lb {

/// Addresses that the cluster itself uses, and that a VIP label therefore must not claim. Each has
/// a reason for the log, such as "the address is used by marathon.urls". All ports of an address
/// are reserved, because the IPVS driver captures whole addresses.
struct ReservedAddresses {
  std::map<IpAddress, std::string> hosts;
  std::map<Prefix, std::string> ranges;  // only a few: the overlay networks

  /// Returns an empty string if `address` is not reserved.
  std::string_view reason_for(const IpAddress& address) const {
    if (const auto host = hosts.find(address); host != hosts.end()) return host->second;
    for (const auto& [range, reason] : ranges) {
      if (range.contains(address)) return reason;
    }
    return {};
  }
};

}  // namespace muster::lb
