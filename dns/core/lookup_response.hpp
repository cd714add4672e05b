#pragma once

// Reads the response to an A, AAAA or SRV query for the backends of a `[[vip]]` entry.

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include "base/endpoint.hpp"
#include "base/result.hpp"
#include "dns/core/name.hpp"

namespace muster::dns {

struct ServiceTarget {
  Name name;
  Port port;
  /// From the additional section. Empty if they are missing there, or may be incomplete.
  std::vector<IpAddress> addresses = {};
  friend auto operator<=>(const ServiceTarget&, const ServiceTarget&) = default;
};

/// Both lists are sorted and have no duplicates. Both are empty if the name has no records.
struct LookupResponse {
  std::vector<IpAddress> addresses = {};
  std::vector<ServiceTarget> targets = {};  // those with the lowest priority
  std::chrono::seconds ttl{0};              // the lowest of the records that were used
  bool is_stale = false;                    // a cache could not renew the records (RFC 8767)
};

enum class LookupError : std::uint8_t { malformed, truncated, alias_loop };
std::string_view to_string(LookupError error) noexcept;

/// `message` is untrusted. It must be complete, so repeat a truncated UDP query over TCP first.
Result<LookupResponse, LookupError> parse_lookup_response(std::span<const std::byte> message);

}  // namespace muster::dns
