#pragma once

#include <charconv>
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
    *begin_item(1) = bracket;
    is_first_ = true;
    return *this;
  }
  JsonWriter& close(char bracket) {
    *extend(1) = bracket;
    is_first_ = false;
    return *this;
  }
  JsonWriter& key(std::string_view name) {
    text(name);
    return end_key();
  }
  /// Like key(), for a name that needs no escape.
  JsonWriter& plain_key(std::string_view name) { return quote(name).end_key(); }
  JsonWriter& text(std::string_view value) {
    unsigned char escapes = 0;  // without branches, so that the compiler vectorizes the loop
    for (const char c : value) {
      escapes |= static_cast<unsigned char>(static_cast<unsigned char>(c) < ' ');
      escapes |= static_cast<unsigned char>(c == '"');
      escapes |= static_cast<unsigned char>(c == '\\');
    }
    return escapes == 0 ? quote(value)
                        : raw(boost::json::serialize(boost::json::string_view{value}));
  }
  JsonWriter& texts(const auto& values) {
    open('[');
    for (const auto& value : values) text(value);
    return close(']');
  }
  JsonWriter& number(std::integral auto value) {
    constexpr std::size_t kMaxDigits = 20;
    char* const start = begin_item(kMaxDigits);
    size_ = static_cast<std::size_t>(std::to_chars(start, start + kMaxDigits, value).ptr -
                                     buffer_.data());
    return *this;
  }
  JsonWriter& number(double value) {
    return raw(boost::json::serialize(boost::json::value(value)));
  }
  JsonWriter& boolean(bool value) { return value ? raw("true") : raw("false"); }
  JsonWriter& null() { return raw("null"); }
  /// Starts a new line for the next element, unless that is the first.
  JsonWriter& next_line() {
    if (!is_first_) raw("\n");
    is_first_ = true;
    return *this;
  }

  /// Growth copies the text, which doubles the memory of a large document. Unused room is free.
  void reserve(std::size_t bytes) {
    if (bytes <= buffer_.size()) return;
    buffer_.resize(size_);
    buffer_.resize_and_overwrite(bytes, [bytes](char*, std::size_t) { return bytes; });
  }
  std::string_view written() const noexcept { return {buffer_.data(), size_}; }
  /// Returns the text with a final newline.
  std::string take() {
    *extend(1) = '\n';
    buffer_.resize(std::exchange(size_, 0));
    return std::exchange(buffer_, {});
  }

 private:
  /// Adds `bytes` to the text, and returns their start.
  char* extend(std::size_t bytes) {
    if (size_ + bytes > buffer_.size()) [[unlikely]]
      reserve(2 * (size_ + bytes));
    return buffer_.data() + std::exchange(size_, size_ + bytes);
  }
  /// Like extend(), behind a comma if one is needed.
  char* begin_item(std::size_t bytes) {
    if (!std::exchange(is_first_, false)) *extend(1) = ',';
    return extend(bytes);
  }
  JsonWriter& raw(std::string_view json) {
    json.copy(begin_item(json.size()), json.size());
    return *this;
  }
  JsonWriter& quote(std::string_view plain) {
    char* const start = begin_item(plain.size() + 2);
    plain.copy(start + 1, plain.size());
    start[0] = start[plain.size() + 1] = '"';
    return *this;
  }
  JsonWriter& end_key() {
    *extend(1) = ':';
    is_first_ = true;
    return *this;
  }

  std::string buffer_;  // its size is the room; std::string's own appends take twice the time
  std::size_t size_ = 0;
  bool is_first_ = true;
};

}  // namespace muster
