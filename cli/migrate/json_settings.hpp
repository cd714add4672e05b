#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

#include <boost/json/value.hpp>

namespace muster::cli {

/// An invalid settings file. The message has the form `file:line: key: expected X, got Y`.
class SettingsError : public std::runtime_error {
 public:
  using std::runtime_error::runtime_error;
};

/// A JSON object of settings that a person wrote. Keys are case-insensitive, as in Go, and null
/// counts as absent. Accepts comments, trailing commas and the encodings of text_of_file(). The
/// constructor and the getters throw SettingsError.
class JsonSettings {
 public:
  /// `name` is the file name for messages.
  JsonSettings(std::string_view bytes, std::string name);

  bool has(std::string_view key) const;
  std::string text(std::string_view key, std::string fallback = {});
  bool boolean(std::string_view key, bool fallback);
  std::int64_t integer(std::string_view key, std::int64_t low, std::int64_t high,
                       std::int64_t fallback);
  std::vector<std::string> texts(std::string_view key, std::vector<std::string> fallback = {});
  /// Reads an object of string lists. The names are converted to lowercase.
  std::map<std::string, std::vector<std::string>> table(std::string_view key);
  /// Returns the string member `name` of the object `key`.
  std::string member(std::string_view key, std::string_view name);
  /// Returns the raw value, or null if the key is absent. Marks the key as read.
  const boost::json::value* find(std::string_view key);

  /// Returns the keys that no getter has read, in lowercase.
  std::vector<std::string> unread_keys() const;
  [[noreturn]] void fail(std::string_view key, const std::string& expected) const;
  /// Like fail(), with a complete message.
  [[noreturn]] void fail_with(std::string_view key, const std::string& reason) const;

 private:
  std::vector<std::string> texts_of(std::string_view key, const boost::json::value& value) const;

  /// Returns `text`, or throws if it contains a template placeholder.
  std::string reject_placeholder(std::string_view key, std::string_view text) const;

  std::string name_;
  std::map<std::string, boost::json::value> values_;
  std::map<std::string, std::size_t> lines_;
  std::set<std::string> read_keys_;
};

/// Returns a quoted string that is valid in TOML and JSON.
std::string toml_string(std::string_view text);

}  // namespace muster::cli
