#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "base/hash.hpp"
#include "base/json/writer.hpp"

namespace muster::api {

/// The JSON text of one document, or of a list that is converted element by element.
class JsonText : public JsonWriter {
 public:
  /// Writes what to_json() returns. It is instantiated only in json.cpp.
  template <class Document>
  JsonText& add(const Document& document);

  /// Hashes the text without the values that change constantly, such as counters.
  std::uint64_t content_hash() const {
    return mix(hash_, std::hash<std::string_view>{}(written().substr(hashed_)));
  }
  /// Omits what `write` adds from content_hash().
  void write_unhashed(const auto& write) {
    const std::uint64_t before = content_hash();
    write();
    hash_ = before;
    hashed_ = written().size();
  }

 private:
  std::uint64_t hash_ = 0;
  std::size_t hashed_ = 0;  // the bytes that hash_ covers
};

}  // namespace muster::api
