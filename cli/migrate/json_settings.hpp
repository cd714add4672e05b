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

/// What is wrong with a file of settings: `file:line: key: what was expected, what is there`.
class SettingsError : public std::runtime_error {
 public:
  using std::runtime_error::runtime_error;
};

/// One JSON object of settings that a person wrote. Its keys are found in any case, as Go finds
/// them; null is as good as nothing. Comments and commas behind the last item are let pass, and so
/// is whatever text_of_file() reads. Everything throws SettingsError.
class JsonSettings {
 public:
  /// `name` stands for the file in messages.
  JsonSettings(std::string_view octets, std::string name);

  bool has(std::string_view key) const;
  std::string text(std::string_view key, std::string fallback = {});
  bool boolean(std::string_view key, bool fallback);
  std::int64_t integer(std::string_view key, std::int64_t low, std::int64_t high,
                       std::int64_t fallback);
  std::vector<std::string> texts(std::string_view key, std::vector<std::string> fallback = {});
  /// Lists by names in lower case.
  std::map<std::string, std::vector<std::string>> table(std::string_view key);
  /// The text `name` of the object `key`.
  std::string member(std::string_view key, std::string_view name);
  /// For a value of a form of its own; null: not there.
  const boost::json::value* find(std::string_view key);

  /// In lower case.
  std::vector<std::string> not_asked_for() const;
  [[noreturn]] void fail(std::string_view key, const std::string& expected) const;
  /// The same in words of the caller's.
  [[noreturn]] void refuse(std::string_view key, const std::string& why) const;

 private:
  std::vector<std::string> texts_of(std::string_view key, const boost::json::value& value) const;

  /// `text`, unless it is a template that nobody has filled in.
  std::string filled_in(std::string_view key, std::string_view text) const;

  std::string name_;
  std::map<std::string, boost::json::value> values_;
  std::map<std::string, std::size_t> lines_;
  std::set<std::string> asked_;
};

/// ASCII letters alone.
std::string lower_case(std::string_view text);
/// With quotation marks, as TOML and JSON have it.
std::string in_toml(std::string_view text);

}  // namespace muster::cli
