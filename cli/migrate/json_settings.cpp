#include "cli/migrate/json_settings.hpp"

#include <algorithm>
#include <cctype>
#include <utility>

#include <boost/json.hpp>

#include "base/file_text.hpp"
#include "base/utf8.hpp"

namespace muster::cli {
namespace {

namespace json = boost::json;

constexpr std::size_t kShown = 48;
constexpr std::string_view kBlanks = " \t\n";

// The lines of every system end alike afterwards.
std::string with_line_ends(std::string text) {
  std::string out;
  out.reserve(text.size());
  for (std::size_t i = 0; i < text.size(); ++i) {
    if (text[i] != '\r') {
      out += text[i];
    } else if (i + 1 == text.size() || text[i + 1] != '\n') {
      out += '\n';
    }
  }
  return out;
}

std::size_t line_at(std::string_view text, std::size_t at) {
  return 1 + static_cast<std::size_t>(std::ranges::count(text.substr(0, at), '\n'));
}

// What people forget, going by what stands where JSON has an end.
std::string advice(std::string_view rest) {
  constexpr std::string_view kText = "strings must be in straight double quotes: \"text\"";
  if (rest.empty()) return "unexpected end of file: a }, a ] or a closing quote is missing";
  for (const std::string_view start : {"{{", "{%", "<%", "${", "$"}) {
    if (rest.starts_with(start)) return "found a template placeholder; render the template first";
  }
  for (const std::string_view quote : {"'", "“", "”", "„", "‘", "’", "«", "»"}) {
    if (rest.starts_with(quote)) return std::string{kText};
  }
  switch (rest.front()) {
    case '"':
    case '{':
    case '[':
      return "a comma or a colon is missing";
    case '\n':
      return "a closing quote is missing at the end of the line";
    case '#':
      return "comments must start with //, not #";
    case '`':
      return "found a backtick; the file must contain only JSON";
    case '}':
    case ']':
    case ',':
      return "a key or a value is missing";
    default:
      return std::isalpha(static_cast<unsigned char>(rest.front())) != 0
                 ? std::string{kText} + "; only numbers, true, false and null are unquoted"
                 : "unexpected character";
  }
}

std::string mistake(std::string_view text, std::size_t at, const json::error_code& error) {
  if (text.find_first_not_of(kBlanks) == std::string_view::npos) return "the file is empty";
  if (error == json::error::too_deep) return "nested too deeply";
  // Where a template begins, JSON may see its second brace only.
  if (at > 0 && at < text.size() && text[at - 1] == '{' && text[at] == '{') --at;
  const std::string_view rest = text.substr(std::min(at, text.size()));
  return error == json::error::extra_data ? "unexpected text after the final }" : advice(rest);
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
  const std::size_t at = std::min(text.find_first_not_of(" \t", read), text.size());
  throw SettingsError{name + ':' + std::to_string(line_at(text, at)) +
                      ": invalid JSON: " + mistake(text, at, error)};
}

// Where the comment that begins at `at` ends; `at`: there is none.
std::size_t end_of_comment(std::string_view text, std::size_t at) {
  if (text.substr(at, 2) == "//") return std::min(text.find('\n', at), text.size());
  if (text.substr(at, 2) == "/*") return std::min(text.find("*/", at + 2), text.size());
  return at;
}

// The line of each key of the outermost object; `text` is good JSON.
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
      out[lower_case(text.substr(from, i - from))] = line_at(text, from);
    }
  }
  return out;
}

// Whether a template was to put something there: {{ masters }}, ${MASTER}, $MASTER, <%= masters %>.
// Behind the last @, as a password may be anything.
bool is_template(std::string_view text) {
  text.remove_prefix(text.rfind('@') + 1);
  for (const std::string_view start : {"{{", "{%", "<%", "${"}) {
    if (text.find(start) != std::string_view::npos) return true;
  }
  const std::size_t sign = text.find('$');
  return sign < text.size() - 1 && sign != std::string_view::npos &&
         (std::isupper(static_cast<unsigned char>(text[sign + 1])) != 0 || text[sign + 1] == '_');
}

// As it stands in the file; what is large says nothing.
std::string as_written(const json::value& value) {
  if (value.is_structured()) return value.is_array() ? "a list" : "an object";
  return std::string{cut_text(json::serialize(value), kShown)};
}

}  // namespace

JsonSettings::JsonSettings(std::string_view octets, std::string name) : name_{std::move(name)} {
  const std::string text = with_line_ends(text_of_file(octets));
  json::value parsed = parse_json(text, name_);
  if (!parsed.is_object()) {
    throw SettingsError{name_ + ": expected one JSON object, got " + as_written(parsed)};
  }
  for (auto& [key, value] : parsed.get_object()) {
    if (!value.is_null()) {
      values_.insert_or_assign(lower_case({key.data(), key.size()}), std::move(value));
    }
  }
  lines_ = lines_of_keys(text);
}

bool JsonSettings::has(std::string_view key) const {
  return values_.contains(lower_case(key));
}

const json::value* JsonSettings::find(std::string_view key) {
  const auto found = values_.find(*asked_.insert(lower_case(key)).first);
  return found == values_.end() ? nullptr : &found->second;
}

std::string JsonSettings::text(std::string_view key, std::string fallback) {
  const json::value* const value = find(key);
  if (value == nullptr) return fallback;
  if (!value->is_string()) fail(key, "a string");
  return filled_in(key, value->get_string());
}

bool JsonSettings::boolean(std::string_view key, bool fallback) {
  const json::value* const value = find(key);
  if (value == nullptr) return fallback;
  if (value->is_bool()) return value->get_bool();
  fail(key, "true or false, got " + as_written(*value) +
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
                as_written(*value) + (value->is_string() ? "; remove the quotes" : ""));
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
    out.insert_or_assign(lower_case({name.data(), name.size()}), texts_of(key, item));
  }
  return out;
}

std::string JsonSettings::member(std::string_view key, std::string_view name) {
  const json::value* const value = find(key);
  if (value == nullptr) return {};
  if (!value->is_object()) fail(key, "an object");
  for (const auto& [at, item] : value->get_object()) {
    if (lower_case({at.data(), at.size()}) != name || item.is_null()) continue;
    if (!item.is_string()) fail(key, "an object with string values");
    return std::string{item.get_string()};
  }
  return {};
}

std::vector<std::string> JsonSettings::not_asked_for() const {
  std::vector<std::string> out;
  for (const auto& [key, value] : values_) {
    if (!asked_.contains(key)) out.push_back(key);
  }
  return out;
}

void JsonSettings::fail(std::string_view key, const std::string& expected) const {
  refuse(key, "expected " + expected);
}

void JsonSettings::refuse(std::string_view key, const std::string& why) const {
  const auto line = lines_.find(lower_case(key));
  throw SettingsError{name_ + (line == lines_.end() ? "" : ':' + std::to_string(line->second)) +
                      ": " + std::string{key} + ": " + why};
}

std::vector<std::string> JsonSettings::texts_of(std::string_view key,
                                                const json::value& value) const {
  if (value.is_null()) return {};
  if (!value.is_array()) fail(key, "a list of strings");
  std::vector<std::string> out;
  for (const json::value& item : value.get_array()) {
    if (!item.is_string()) fail(key, "a list of strings");
    out.push_back(filled_in(key, item.get_string()));
  }
  return out;
}

std::string JsonSettings::filled_in(std::string_view key, std::string_view text) const {
  if (is_template(text)) {
    fail(key, "a value, got a template placeholder: " + in_toml(text.substr(text.rfind('@') + 1)));
  }
  return std::string{text};
}

std::string lower_case(std::string_view text) {
  std::string out{text};
  std::ranges::transform(out, out.begin(), [](char c) {
    return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
  });
  return out;
}

std::string in_toml(std::string_view text) {
  constexpr std::string_view kDigits = "0123456789abcdef";
  std::string out = "\"";
  for (const char c : text) {
    const auto octet = static_cast<unsigned char>(c);
    if (octet < 0x20 || octet == 0x7F) {
      out += "\\u00";
      out += kDigits[octet >> 4];
      out += kDigits[octet & 15];
      continue;
    }
    if (c == '"' || c == '\\') out += '\\';
    out += c;
  }
  return out + '"';
}

}  // namespace muster::cli
