#pragma once

#include <cstdint>
#include <string_view>

#include "base/assert.hpp"
#include "base/endpoint.hpp"

/// Addresses and ports from a test's literals. An invalid literal aborts the test program.
namespace muster::testing {

inline IpAddress ip(std::string_view text) {
  const auto address = IpAddress::parse(text);
  MUSTER_ASSERT(address);
  return *address;
}

inline Port port(std::uint64_t number) {
  const auto checked = Port::from(number);
  MUSTER_ASSERT(checked);
  return *checked;
}

}  // namespace muster::testing
