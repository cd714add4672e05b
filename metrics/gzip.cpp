#include "metrics/gzip.hpp"

#define ZLIB_CONST
#include <zlib.h>

#include "base/assert.hpp"

namespace muster::metrics {
namespace {

/// Larger bodies are compressed for speed instead of size, because other responses are waiting.
constexpr std::size_t kLargeBodyBytes = std::size_t{4} << 20U;
constexpr int kWindowBits = MAX_WBITS + 16;  // adding 16 selects the gzip format
constexpr int kMemoryLevel = 8;              // zlib's default

}  // namespace

std::string gzip(std::string_view body) {
  const int level = body.size() > kLargeBodyBytes ? Z_BEST_SPEED : Z_DEFAULT_COMPRESSION;
  z_stream stream{};
  int status =
      deflateInit2(&stream, level, Z_DEFLATED, kWindowBits, kMemoryLevel, Z_DEFAULT_STRATEGY);
  MUSTER_ASSERT(status == Z_OK);
  std::string out(deflateBound(&stream, body.size()), '\0');
  stream.next_in = reinterpret_cast<const Bytef*>(body.data());
  stream.avail_in = static_cast<uInt>(body.size());
  stream.next_out = reinterpret_cast<Bytef*>(out.data());
  stream.avail_out = static_cast<uInt>(out.size());
  status = deflate(&stream, Z_FINISH);
  MUSTER_ASSERT(status == Z_STREAM_END && stream.total_in == body.size());
  out.resize(stream.total_out);
  deflateEnd(&stream);
  return out;
}

}  // namespace muster::metrics
