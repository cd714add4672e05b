#pragma once

#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <zlib.h>

namespace muster::http {

/// Decompresses one gzip member (RFC 1952) incrementally, so the caller can limit the output.
class GzipDecoder {
 public:
  GzipDecoder();
  ~GzipDecoder() { inflateEnd(&stream_); }
  GzipDecoder(const GzipDecoder&) = delete;
  GzipDecoder& operator=(const GzipDecoder&) = delete;

  /// Adds input. Call it only after read() has returned 0, which bounds the buffered input.
  void feed(std::string_view bytes) { input_ += bytes; }
  /// Returns the number of bytes written, 0 if more input is needed, or nothing if it is invalid.
  std::optional<std::size_t> read(std::span<char> output);
  /// Returns true if the input so far ends with the checksum and the size of the output.
  [[nodiscard]] bool complete() const { return is_complete_; }

 private:
  z_stream stream_{};
  std::string input_;  // not yet consumed
  bool is_complete_ = false;
};

}  // namespace muster::http
