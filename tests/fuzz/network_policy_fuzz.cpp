#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

#include "base/assert.hpp"
#include "network/core/policy.hpp"

using namespace muster::network;

// The first line of the input is MUSTER_GROUP, and the rest is MUSTER_ALLOW. The whole input is
// also parsed as an egress block.
// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer requires this name.
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view text{reinterpret_cast<const char*>(data), size};
  for (const EgressBlock& block : parse_egress_entry(text)) {
    const std::string normalized = to_string(block);
    MUSTER_ASSERT(normalized.size() > kMaxEgressBlockBytes ||
                  parse_egress_entry(normalized) == std::vector{block});
  }
  const std::string_view group = text.substr(0, text.find('\n'));
  const auto policy = parse_policy(group, text.substr(group.size()));
  if (!policy) {
    MUSTER_ASSERT(!policy.error().empty() && !policy.error().contains('\n'));
    return 0;
  }
  MUSTER_ASSERT(is_group_name(policy->group) && policy->allow.size() <= kMaxAllowEntries);
  // The container file stores the normalized label, which must mean the same.
  const auto again = parse_policy(policy->group, allow_label(*policy));
  MUSTER_ASSERT(again && *again == *policy);
  return 0;
}
