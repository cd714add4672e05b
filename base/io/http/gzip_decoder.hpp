#pragma once

#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include <boost/beast/zlib/inflate_stream.hpp>
#include <boost/crc.hpp>

namespace muster::http {

/// Decompresses one gzip member (RFC 1952) incrementally, so the caller can limit the output.
class GzipDecoder {
 public:
  /// Adds input. Call it only after read() has returned 0, which bounds the buffered input.
  void feed(std::string_view bytes);
  /// Returns the number of bytes written, 0 if more input is needed, or nothing if it is invalid.
  std::optional<std::size_t> read(std::span<char> output);
  /// Returns true if the input so far ends with the checksum and the size of the output.
  [[nodiscard]] bool complete() const;

 private:
  enum class Part : unsigned char { header, data, trailer };

  Part part_ = Part::header;
  std::string input_;  // not yet consumed
  std::string tail_;   // the last bytes of the input, because Beast reads ahead into the trailer
  boost::beast::zlib::inflate_stream inflate_;
  boost::crc_32_type checksum_;
  std::size_t output_bytes_ = 0;
};

}  // namespace muster::http
