#include <cstddef>
#include <cstdint>
#include <string_view>

#include "base/assert.hpp"
#include "network/core/container_file.hpp"
#include "network/core/node_file.hpp"

using namespace muster::network;

// Fuzzes the two files that the daemon and muster-cni share. The first byte selects the file.
// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer requires this name.
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size < 1) return 0;
  const std::string_view text{reinterpret_cast<const char*>(data + 1), size - 1};
  if (data[0] % 2 == 0) {
    const auto file = decode_node_file(text);
    if (!file) {
      MUSTER_ASSERT(!file.error().empty());
      return 0;
    }
    MUSTER_ASSERT(validation_error(*file).empty());
    const auto again = decode_node_file(encode(*file));
    MUSTER_ASSERT(again && *again == *file);
    return 0;
  }
  const auto file = decode_container_file(text);
  if (!file) return 0;
  const auto again = decode_container_file(encode(*file));
  MUSTER_ASSERT(again && *again == *file);
  return 0;
}
