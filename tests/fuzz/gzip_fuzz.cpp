#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "base/assert.hpp"
#include "base/io/http/gzip_decoder.hpp"

// The first byte sets the chunk size for the rest, which is a compressed response body.
// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer requires this name.
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size == 0) return 0;
  const std::size_t piece = 1 + std::size_t{data[0]};
  std::string_view rest{reinterpret_cast<const char*>(data) + 1, size - 1};
  muster::http::GzipDecoder decoder;
  std::array<char, 512> output{};
  for (;;) {
    const auto written = decoder.read(output);
    if (!written) return 0;
    MUSTER_ASSERT(*written <= output.size());
    if (*written > 0) continue;
    if (rest.empty()) break;
    decoder.feed(rest.substr(0, piece));
    rest.remove_prefix(piece < rest.size() ? piece : rest.size());
  }
  static_cast<void>(decoder.complete());
  return 0;
}
