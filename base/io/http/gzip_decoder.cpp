#include "base/io/http/gzip_decoder.hpp"

#include "base/assert.hpp"

namespace muster::http {

GzipDecoder::GzipDecoder() {
  const int status = inflateInit2(&stream_, MAX_WBITS + 16);  // adding 16 selects the gzip format
  MUSTER_ASSERT(status == Z_OK);
}

std::optional<std::size_t> GzipDecoder::read(std::span<char> output) {
  stream_.next_in = reinterpret_cast<Bytef*>(input_.data());
  stream_.avail_in = static_cast<uInt>(input_.size());
  stream_.next_out = reinterpret_cast<Bytef*>(output.data());
  stream_.avail_out = static_cast<uInt>(output.size());
  const uLong written_before = stream_.total_out;
  const int status = inflate(&stream_, Z_NO_FLUSH);
  input_.erase(0, input_.size() - stream_.avail_in);
  is_complete_ = status == Z_STREAM_END && input_.empty();  // nothing may follow the member
  if (!is_complete_ && status != Z_OK && status != Z_BUF_ERROR) return std::nullopt;
  return stream_.total_out - written_before;
}

}  // namespace muster::http
