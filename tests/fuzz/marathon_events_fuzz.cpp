#include <cstddef>
#include <cstdint>
#include <string_view>

#include "base/assert.hpp"
#include "marathon/core/hints.hpp"
#include "marathon/core/sse.hpp"

using namespace muster;
using namespace muster::marathon;

// The first byte sets the chunk size for the rest. Events must stay within the size limit, and
// yield only app IDs that are safe to use in a request.
// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer requires this name.
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  constexpr std::size_t kMaxEvent = 1000;
  if (size == 0) return 0;
  const std::size_t piece = 1 + data[0];
  std::string_view rest{reinterpret_cast<const char*>(data) + 1, size - 1};
  SseDecoder decoder{kMaxEvent};
  while (!rest.empty()) {
    decoder.feed(rest.substr(0, piece));
    while (const auto event = decoder.next()) {
      MUSTER_ASSERT(event->data.size() <= kMaxEvent && event->type.size() <= SseDecoder::kMaxType);
      for (const std::string& app : parse_hint(*event).apps) MUSTER_ASSERT(is_app_id(app));
    }
    rest.remove_prefix(piece < rest.size() ? piece : rest.size());
  }
  return 0;
}
