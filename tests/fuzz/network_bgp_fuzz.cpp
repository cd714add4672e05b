#include <cstddef>
#include <cstdint>
#include <string_view>

#include "base/assert.hpp"
#include "network/core/bird_config.hpp"

using namespace muster::network;

// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer requires this name.
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view text{reinterpret_cast<const char*>(data), size};
  const BirdProtocols protocols = parse_bird_protocols(text);
  MUSTER_ASSERT(protocols.has_sessions || protocols.failed_sessions.empty());
  if (const auto peer = BgpPeer::parse(text)) {
    // The text becomes part of BIRD's configuration and of a file name.
    MUSTER_ASSERT(peer->to_string().find_first_of("\";/*?[ \n") == std::string::npos);
    MUSTER_ASSERT(BgpPeer::parse(peer->to_string()) == peer);
  }
  return 0;
}
