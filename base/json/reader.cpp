#include "base/json/reader.hpp"

#include <cstring>

#include "base/json/rescue.hpp"

namespace muster {

namespace dom = simdjson::dom;

std::optional<dom::element> JsonReader::read(std::string_view json) {
  if (json.empty()) return std::nullopt;  // an absent member
  const bool fits = json.size() <= kMaxElement;
  if (fits && !has_surrogate(json)) {
    if (const auto whole = read_strictly(json)) return whole;
  }
  const auto repaired = rescue_json(json, fits ? kMaxElement : kMaxPart);
  return repaired && repaired->size() <= kMaxElement ? read_strictly(*repaired) : std::nullopt;
}

/// Copies the text, because simdjson reads up to SIMDJSON_PADDING bytes past the end.
std::optional<dom::element> JsonReader::read_strictly(std::string_view json) {
  if (buffer_.size() < json.size() + simdjson::SIMDJSON_PADDING) {
    buffer_.resize(2 * json.size() + simdjson::SIMDJSON_PADDING);
  }
  std::memcpy(buffer_.data(), json.data(), json.size());
  dom::element element;
  if (parser_.parse(buffer_.data(), json.size(), false).get(element) != simdjson::SUCCESS) {
    return std::nullopt;
  }
  return element;
}

}  // namespace muster
