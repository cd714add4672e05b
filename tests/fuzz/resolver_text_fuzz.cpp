#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/assert.hpp"
#include "dns/core/resolv_conf.hpp"
#include "host/resolver_text.hpp"

using namespace muster::host;

// The input is a resolv.conf.
// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer requires this name.
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view text{reinterpret_cast<const char*>(data), size};
  MUSTER_ASSERT(without_block(text).size() <= size);
  MUSTER_ASSERT(muster::dns::parse_resolv_conf(text, {}).size() <= size);
  if (text.contains("`muster resolv ")) return 0;
  const std::string installed = with_block(without_rotation(text), "127.0.0.1");
  MUSTER_ASSERT(block_server(installed) == "127.0.0.1");
  MUSTER_ASSERT(name_server_addresses(installed).front() == "127.0.0.1");
  MUSTER_ASSERT(without_block(installed) == text);
  return 0;
}
