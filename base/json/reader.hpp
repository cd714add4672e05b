#pragma once

#include <cstddef>
#include <optional>
#include <simdjson.h>
#include <string_view>
#include <vector>

namespace muster {

/// Parses individual values of a large JSON document, as located by JsonScan. If simdjson rejects a
/// value, the reader recovers its valid parts.
///
/// The buffers are reused and stay as large as the largest value. Not thread-safe.
class JsonReader {
 public:
  // simdjson needs up to about 14 bytes per input byte. Of a value above kMaxElement, only the
  // members up to kMaxPart are parsed. A framework that is offered all of a large cluster exceeds
  // the limit.
  static constexpr std::size_t kMaxElement = std::size_t{8} << 20;
  static constexpr std::size_t kMaxPart = std::size_t{1} << 20;

  /// Returns the value or its valid parts. The result is valid until the next call.
  std::optional<simdjson::dom::element> read(std::string_view json);

 private:
  std::optional<simdjson::dom::element> read_strictly(std::string_view json);

  simdjson::dom::parser parser_;
  std::vector<char> buffer_;
};

}  // namespace muster
