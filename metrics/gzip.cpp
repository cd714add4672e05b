#include "metrics/gzip.hpp"

#include <cstdint>

#include <boost/beast/zlib/deflate_stream.hpp>
#include <boost/crc.hpp>

#include "base/assert.hpp"

namespace muster::metrics {
namespace {

constexpr std::string_view kHeader{"\x1f\x8b\x08\0\0\0\0\0\0\x03", 10};
constexpr std::size_t kSlackBytes = 64;  // for the end of the deflate stream
/// Larger bodies are compressed for speed instead of size, because other responses are waiting.
constexpr std::size_t kLargeBodyBytes = std::size_t{4} << 20U;
constexpr int kFastLevel = 1;
constexpr int kDefaultLevel = 6;
constexpr int kWindowBits = 15;
constexpr int kMemoryLevel = 8;

void append_u32(std::string& out, std::uint32_t value) {  // little-endian (RFC 1952 §2.1)
  for (unsigned shift = 0; shift < 32; shift += 8) {
    out += static_cast<char>((value >> shift) & 0xffU);
  }
}

}  // namespace

std::string gzip(std::string_view body) {
  namespace zlib = boost::beast::zlib;
  zlib::deflate_stream deflate;
  deflate.reset(body.size() > kLargeBodyBytes ? kFastLevel : kDefaultLevel, kWindowBits,
                kMemoryLevel, zlib::Strategy::normal);
  std::string out{kHeader};
  out.resize(kHeader.size() + deflate.upper_bound(body.size()) + kSlackBytes);
  zlib::z_params params;
  params.next_in = body.data();
  params.avail_in = body.size();
  params.next_out = out.data() + kHeader.size();
  params.avail_out = out.size() - kHeader.size();
  boost::beast::error_code error;
  deflate.write(params, zlib::Flush::finish, error);
  MUSTER_ASSERT(error == zlib::error::end_of_stream);  // the buffer is always large enough
  out.resize(kHeader.size() + params.total_out);
  boost::crc_32_type crc;
  crc.process_bytes(body.data(), body.size());
  append_u32(out, crc.checksum());
  append_u32(out, static_cast<std::uint32_t>(body.size()));
  return out;
}

}  // namespace muster::metrics
