#include "base/io/http/gzip_decoder.hpp"

#include <algorithm>
#include <cstdint>

namespace muster::http {
namespace {

// The layout is from RFC 1952 §2.3.
constexpr std::string_view kGzipMagic = "\x1f\x8b\x08";
constexpr std::size_t kGzipFixedHeaderBytes = 10;
constexpr std::size_t kGzipTrailerBytes = 8;
constexpr unsigned kHasHeaderCrc = 2;
constexpr unsigned kHasExtra = 4;
constexpr unsigned kHasName = 8;
constexpr unsigned kHasComment = 16;
/// Servers send only the fixed part. This leaves room for the largest extra field and a name.
constexpr std::size_t kMaxGzipHeaderBytes = std::size_t{128} * 1024;

std::uint32_t little_endian(std::string_view bytes) {
  std::uint32_t value = 0;
  for (std::size_t i = bytes.size(); i-- > 0;) {
    value = value << 8U | static_cast<std::uint8_t>(bytes[i]);
  }
  return value;
}

/// Returns nothing if the header is incomplete.
std::optional<std::size_t> gzip_header_size(std::string_view input) {
  std::size_t size = kGzipFixedHeaderBytes;
  if (input.size() < size) return std::nullopt;
  const auto flags = static_cast<std::uint8_t>(input[kGzipMagic.size()]);
  if ((flags & kHasExtra) != 0) size += 2 + little_endian(input.substr(size, 2));
  for (const unsigned text_field : {kHasName, kHasComment}) {
    if ((flags & text_field) != 0) size = std::min(input.find('\0', size), input.size()) + 1;
  }
  if ((flags & kHasHeaderCrc) != 0) size += 2;
  return size <= input.size() ? std::optional{size} : std::nullopt;
}

}  // namespace

void GzipDecoder::feed(std::string_view bytes) {
  if (part_ != Part::trailer) input_ += bytes;
  tail_ += bytes;
  tail_.erase(0, tail_.size() - std::min(tail_.size(), kGzipTrailerBytes));
}

std::optional<std::size_t> GzipDecoder::read(std::span<char> output) {
  namespace zlib = boost::beast::zlib;
  if (part_ == Part::header) {
    if (!kGzipMagic.starts_with(input_.substr(0, kGzipMagic.size()))) return std::nullopt;
    const auto size = gzip_header_size(input_);
    if (!size && input_.size() > kMaxGzipHeaderBytes) return std::nullopt;
    if (!size) return 0;
    input_.erase(0, *size);
    part_ = Part::data;
  }
  if (part_ == Part::trailer) return 0;
  zlib::z_params buffers;
  buffers.next_in = input_.data();
  buffers.avail_in = input_.size();
  buffers.next_out = output.data();
  buffers.avail_out = output.size();
  boost::beast::error_code error;
  inflate_.write(buffers, zlib::Flush::none, error);
  if (error == zlib::error::end_of_stream) {
    part_ = Part::trailer;
  } else if (error && error != zlib::error::need_buffers) {
    return std::nullopt;
  }
  input_.erase(0, input_.size() - buffers.avail_in);
  const std::size_t size = output.size() - buffers.avail_out;
  checksum_.process_bytes(output.data(), size);
  output_bytes_ += size;
  return size;
}

bool GzipDecoder::complete() const {
  return part_ == Part::trailer && little_endian(tail_.substr(0, 4)) == checksum_.checksum() &&
         little_endian(tail_.substr(4)) == static_cast<std::uint32_t>(output_bytes_);
}

}  // namespace muster::http
