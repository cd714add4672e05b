#include <cstddef>
#include <cstdint>
#include <string_view>

#include "base/assert.hpp"
#include "network/core/cni.hpp"

using namespace muster::network;

// The input is what a container runtime passes to muster-cni.
// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer requires this name.
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view text{reinterpret_cast<const char*>(data), size};
  for (const std::string& domain : parse_resolver_file(text).search) {
    MUSTER_ASSERT(!domain.empty() && domain.find_first_of(" \n") == std::string::npos);
  }
  (void)AddressRequest{}.add_cni_args(text);
  if (const auto mac = parse_mac_address(text)) {
    MUSTER_ASSERT(parse_mac_address(format_mac_address(*mac)) == mac);
  }
  const auto config = cni::decode_config(text);
  if (!config) {
    MUSTER_ASSERT(!config.error().message.empty());
    return 0;
  }
  MUSTER_ASSERT(!config->name.empty() && config->directory.starts_with('/'));
  MUSTER_ASSERT(config->ports.size() <= 4 * kMaxPorts);
  (void)cni::is_container_id(text);
  (void)cni::is_interface_name(text);
  return 0;
}
