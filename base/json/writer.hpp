#pragma once

#include <concepts>
#include <cstddef>
#include <string>
#include <string_view>
#include <utility>

#include <boost/json/serialize.hpp>

namespace muster {

/// Writes the same text as boost::json::serialize(), but without a tree of values, which takes
/// many times the memory and time of its text. It inserts the commas.
class JsonWriter {
 public:
  /// `bracket` is `{` or `[`.
  JsonWriter& open(char bracket) {
    separate();
    out_ += bracket;
    is_first_ = true;
    return *this;
  }
  JsonWriter& close(char bracket) {
    out_ += bracket;
    is_first_ = false;
    return *this;
  }
  JsonWriter& key(std::string_view name) {
    text(name);
    out_ += ':';
    is_first_ = true;
    return *this;
  }
  JsonWriter& text(std::string_view value) {
    unsigned escapes = 0;
    for (const char c : value) {
      escapes |= static_cast<unsigned>(static_cast<unsigned char>(c) < ' ') |
                 static_cast<unsigned>(c == '"') | static_cast<unsigned>(c == '\\');
    }
    if (escapes != 0) return raw(boost::json::serialize(boost::json::string_view{value}));
    separate();
    out_ += '"';
    out_ += value;
    out_ += '"';
    return *this;
  }
  JsonWriter& texts(const auto& values) {
    open('[');
    for (const auto& value : values) text(value);
    return close(']');
  }
  JsonWriter& number(std::integral auto value) { return raw(std::to_string(value)); }
  JsonWriter& number(double value) {
    return raw(boost::json::serialize(boost::json::value(value)));
  }
  JsonWriter& boolean(bool value) { return raw(value ? "true" : "false"); }
  JsonWriter& null() { return raw("null"); }
  /// Adds a value, or a key with its value, that is already JSON.
  JsonWriter& raw(std::string_view json) {
    separate();
    out_ += json;
    return *this;
  }
  /// Starts a new line for the next element, unless that is the first.
  JsonWriter& next_line() {
    if (!std::exchange(is_first_, true)) out_ += ",\n";
    return *this;
  }

  /// Growth copies the text, which doubles the memory of a large document. Unused room is free.
  void reserve(std::size_t bytes) { out_.reserve(bytes); }
  std::string_view written() const noexcept { return out_; }
  /// Returns the text with a final newline.
  std::string take() {
    out_ += '\n';
    return std::move(out_);
  }

 private:
  void separate() {
    if (!std::exchange(is_first_, false)) out_ += ',';
  }

  std::string out_;
  bool is_first_ = true;
};

}  // namespace muster
