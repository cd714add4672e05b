#include <algorithm>
#include <cstdint>
#include <functional>
#include <span>
#include <vector>

#include "base/assert.hpp"
#include "dns/core/lookup_response.hpp"

// The input is a name server's response to a lookup of backends.
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::vector<std::uint8_t> copy(data, data + size);
  const auto response = muster::dns::parse_lookup_response(std::as_bytes(std::span{copy}));
  if (!response) return 0;
  MUSTER_ASSERT(response->addresses.empty() || response->targets.empty());
  MUSTER_ASSERT(response->ttl.count() >= 0);
  MUSTER_ASSERT(std::ranges::adjacent_find(response->addresses, std::greater_equal{}) ==
                response->addresses.end());
  MUSTER_ASSERT(std::ranges::is_sorted(response->targets));
  return 0;
}
