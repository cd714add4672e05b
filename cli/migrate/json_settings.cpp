#include "cli/migrate/json_settings.hpp"

#include <algorithm>
#include <cctype>
#include <sstream>
#include <toml++/toml.h>
#include <utility>

#include <boost/algorithm/string/replace.hpp>
#include <boost/json.hpp>

#include "base/file_text.hpp"
#include "base/text.hpp"
#include "base/utf8.hpp"

namespace muster::cli {
namespace {

namespace json = boost::json;

constexpr std::size_t kMaxQuotedBytes = 48;
constexpr std::string_view kBlanks = " \t\n";

std::size_t line_at(std::string_view text, std::size_t position) {
  return 1 + static_cast<std::size_t>(std::ranges::count(text.substr(0, position), '\n'));
}

std::string describe_parse_error(std::string_view text, std::size_t position,
                                 const json::error_code& error) {
  if (text.find_first_not_of(kBlanks) == std::string_view::npos) return "the file is empty";
  // The parser stops at the second brace of a `{{` placeholder.
  if (position > 0 && position < text.size() && text[position - 1] == '{' && text[position] == '{')
    --position;
  const std::string_view rest = text.substr(std::min(position, text.size()));
  for (const std::string_view start : {"{{", "{%", "<%", "$"}) {
    if (rest.starts_with(start)) return "found a template placeholder; render the template first";
  }
  return error.message();
}

json::value parse_json(std::string_view text, const std::string& name) {
  json::parse_options options;
  options.allow_comments = true;
  options.allow_trailing_commas = true;
  json::parser parser{json::storage_ptr{}, options};
  json::error_code error;
  const std::size_t read = parser.write_some(text.data(), text.size(), error);
  if (!error && text.find_first_not_of(kBlanks, read) != std::string_view::npos) {
    error = json::error::extra_data;
  }
  if (!error) return parser.release();
  const std::size_t position = std::min(text.find_first_not_of(" \t", read), text.size());
  throw SettingsError{name + ':' + std::to_string(line_at(text, position)) +
                      ": invalid JSON: " + describe_parse_error(text, position, error)};
}

// Returns the end of the comment that starts at `position`, or `position` if there is no comment.
std::size_t end_of_comment(std::string_view text, std::size_t position) {
  if (text.substr(position, 2) == "//") return std::min(text.find('\n', position), text.size());
  if (text.substr(position, 2) == "/*") return std::min(text.find("*/", position + 2), text.size());
  return position;
}

// Returns the line number of each top-level key. `text` must be valid JSON.
std::map<std::string, std::size_t> lines_of_keys(std::string_view text) {
  std::map<std::string, std::size_t> out;
  std::size_t depth = 0;
  for (std::size_t i = 0; i < text.size(); ++i) {
    const char c = text[i];
    if (c == '{' || c == '[') ++depth;
    if (c == '}' || c == ']') --depth;
    if (c == '/') i = end_of_comment(text, i);
    if (c != '"') continue;
    const std::size_t from = i + 1;
    for (i = from; i < text.size() && text[i] != '"'; ++i) {
      if (text[i] == '\\') ++i;
    }
    const std::size_t next = text.find_first_not_of(kBlanks, i + 1);
    if (depth == 1 && next != std::string_view::npos && text[next] == ':') {
      out[ascii_lower(text.substr(from, i - from))] = line_at(text, from);
    }
  }
  return out;
}

// Detects placeholders such as {{ masters }}, ${MASTER}, $MASTER and <%= masters %>. Text before
// the last @ is ignored, because a password may contain any character.
bool is_template(std::string_view text) {
  text.remove_prefix(text.rfind('@') + 1);
  for (const std::string_view start : {"{{", "{%", "<%", "${"}) {
    if (text.contains(start)) return true;
  }
  const std::size_t dollar = text.find('$');
  return dollar < text.size() - 1 && dollar != std::string_view::npos &&
         (std::isupper(static_cast<unsigned char>(text[dollar + 1])) != 0 ||
          text[dollar + 1] == '_');
}

// Describes a value for an error message: a scalar as JSON, and otherwise only its type.
std::string describe_value(const json::value& value) {
  if (value.is_structured()) return value.is_array() ? "a list" : "an object";
  return std::string{cut_text(json::serialize(value), kMaxQuotedBytes)};
}

}  // namespace

JsonSettings::JsonSettings(std::string_view bytes, std::string name) : name_{std::move(name)} {
  const auto utf8 = text_of_file(bytes);
  if (!utf8) throw SettingsError{name_ + ": " + utf8.error()};
  std::string text = boost::algorithm::replace_all_copy(std::string{*utf8}, "\r\n", "\n");
  std::ranges::replace(text, '\r', '\n');
  json::value parsed = parse_json(text, name_);
  if (!parsed.is_object()) {
    throw SettingsError{name_ + ": expected one JSON object, got " + describe_value(parsed)};
  }
  for (auto& [key, value] : parsed.get_object()) {
    if (!value.is_null()) {
      values_.insert_or_assign(ascii_lower(key), std::move(value));
    }
  }
  lines_ = lines_of_keys(text);
}

bool JsonSettings::has(std::string_view key) const {
  return values_.contains(ascii_lower(key));
}

const json::value* JsonSettings::find(std::string_view key) {
  const auto found = values_.find(*read_keys_.insert(ascii_lower(key)).first);
  return found == values_.end() ? nullptr : &found->second;
}

std::string JsonSettings::text(std::string_view key, std::string fallback) {
  const json::value* const value = find(key);
  if (value == nullptr) return fallback;
  if (!value->is_string()) fail(key, "a string");
  return reject_placeholder(key, value->get_string());
}

bool JsonSettings::boolean(std::string_view key, bool fallback) {
  const json::value* const value = find(key);
  if (value == nullptr) return fallback;
  if (value->is_bool()) return value->get_bool();
  fail(key, "true or false, got " + describe_value(*value) +
                (value->is_string() ? "; remove the quotes" : ""));
}

std::int64_t JsonSettings::integer(std::string_view key, std::int64_t low, std::int64_t high,
                                   std::int64_t fallback) {
  const json::value* const value = find(key);
  if (value == nullptr) return fallback;
  json::error_code inexact;
  const auto number = value->is_number() ? value->to_number<std::int64_t>(inexact) : low - 1;
  if (!inexact && number >= low && number <= high) return number;
  fail(key, "an integer from " + std::to_string(low) + " to " + std::to_string(high) + ", got " +
                describe_value(*value) + (value->is_string() ? "; remove the quotes" : ""));
}

std::vector<std::string> JsonSettings::texts(std::string_view key,
                                             std::vector<std::string> fallback) {
  const json::value* const value = find(key);
  return value == nullptr ? std::move(fallback) : texts_of(key, *value);
}

std::map<std::string, std::vector<std::string>> JsonSettings::table(std::string_view key) {
  std::map<std::string, std::vector<std::string>> out;
  const json::value* const value = find(key);
  if (value == nullptr) return out;
  if (!value->is_object()) fail(key, "an object");
  for (const auto& [name, item] : value->get_object()) {
    out.insert_or_assign(ascii_lower(name), texts_of(key, item));
  }
  return out;
}

std::string JsonSettings::member(std::string_view key, std::string_view name) {
  const json::value* const value = find(key);
  if (value == nullptr) return {};
  if (!value->is_object()) fail(key, "an object");
  for (const auto& [member_name, item] : value->get_object()) {
    if (ascii_lower(member_name) != name || item.is_null()) continue;
    if (!item.is_string()) fail(key, "an object with string values");
    return std::string{item.get_string()};
  }
  return {};
}

std::vector<std::string> JsonSettings::unread_keys() const {
  std::vector<std::string> out;
  for (const auto& [key, value] : values_) {
    if (!read_keys_.contains(key)) out.push_back(key);
  }
  return out;
}

void JsonSettings::fail(std::string_view key, const std::string& expected) const {
  fail_with(key, "expected " + expected);
}

void JsonSettings::fail_with(std::string_view key, const std::string& reason) const {
  const auto line = lines_.find(ascii_lower(key));
  throw SettingsError{name_ + (line == lines_.end() ? "" : ':' + std::to_string(line->second)) +
                      ": " + std::string{key} + ": " + reason};
}

std::vector<std::string> JsonSettings::texts_of(std::string_view key,
                                                const json::value& value) const {
  if (value.is_null()) return {};
  if (!value.is_array()) fail(key, "a list of strings");
  std::vector<std::string> out;
  for (const json::value& item : value.get_array()) {
    if (!item.is_string()) fail(key, "a list of strings");
    out.push_back(reject_placeholder(key, item.get_string()));
  }
  return out;
}

std::string JsonSettings::reject_placeholder(std::string_view key, std::string_view text) const {
  if (is_template(text)) {
    fail(key,
         "a value, got a template placeholder: " + toml_string(text.substr(text.rfind('@') + 1)));
  }
  return std::string{text};
}

std::string toml_string(std::string_view text) {
  const toml::value<std::string> value{text};
  std::ostringstream out;
  // Without further flags, the result is on one line and in double quotes.
  out << toml::toml_formatter{value, toml::format_flags::allow_unicode_strings};
  return out.str();
}

}  // namespace muster::cli
