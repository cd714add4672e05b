#include "dev/apps/app_reader.hpp"

#include <algorithm>

#include <boost/json/serialize.hpp>

#include "base/nearest.hpp"
#include "base/utf8.hpp"
#include "dev/json_writer.hpp"

namespace muster::dev {

namespace json = boost::json;

namespace {

// Long enough to recognise what was written, short enough for one line of a terminal.
constexpr std::size_t kShownOctets = 40;

std::string shown(const json::value& value) {
  if (value.is_object()) return "an object";
  if (value.is_array()) return "a list";
  if (value.is_double()) return json_number(value.get_double());
  std::string text = json::serialize(value);
  if (text.size() > kShownOctets) text = std::string{cut_text(text, kShownOctets)} + "...";
  return text;
}

std::string in_pointer(std::string_view key) {
  std::string out;
  for (const char c : key) {
    if (c == '~') {
      out += "~0";
    } else if (c == '/') {
      out += "~1";
    } else {
      out += c;
    }
  }
  return out;
}

// Of a shorter word so many letters can differ that it may well be another one.
constexpr std::size_t kSlipLetters = 5;

/// It says no more than if it were not there: Marathon's own answers are full of such members.
bool says_nothing(const json::value& value) {
  if (value.is_object()) return value.get_object().empty();
  if (value.is_array()) return value.get_array().empty();
  if (value.is_string()) return value.get_string().empty();
  if (value.is_bool()) return !value.get_bool();
  return value.is_null() || (value.is_number() && value.to_number<double>() == 0);
}

bool is_lower_equal(std::string_view a, std::string_view b) {
  const auto lower = [](char c) { return c >= 'A' && c <= 'Z' ? static_cast<char>(c | 0x20) : c; };
  return std::ranges::equal(a, b, {}, lower, lower);
}

}  // namespace

void JsonPlace::expected(std::string_view wanted) const {
  fail("expected " + std::string{wanted} + ", got " + shown(*value_));
}

void JsonPlace::fail(std::string what) const {
  throw AppFault{.error = {.where = path_.empty() ? "/" : path_, .what = std::move(what)}};
}

void JsonPlace::notice(std::string_view what) const {
  context_->notices.push_back((path_.empty() ? "/" : path_) + ": " + std::string{what});
}

void JsonPlace::warn(std::string_view what) const {
  context_->warnings.push_back((path_.empty() ? "/" : path_) + ": " + std::string{what});
}

const json::object& JsonPlace::object() const {
  if (!value_->is_object()) expected("an object");
  return value_->get_object();
}

std::vector<JsonPlace> JsonPlace::items() const {
  if (!value_->is_array()) expected("a list");
  std::vector<JsonPlace> out;
  for (const json::value& item : value_->get_array()) {
    out.emplace_back(item, path_ + "/" + std::to_string(out.size()), *context_);
  }
  return out;
}

std::string JsonPlace::text() const {
  if (!value_->is_string()) expected("a string");
  const json::string& string = value_->get_string();
  // A NUL cannot be in a command, an argument or a variable, and would silently cut it short.
  if (std::find(string.begin(), string.end(), '\0') != string.end()) fail("contains a NUL byte");
  return std::string{string};
}

bool JsonPlace::boolean() const {
  if (!value_->is_bool()) expected("true or false");
  return value_->get_bool();
}

double JsonPlace::number(double least, double most) const {
  const std::string wanted = "a number from " + json_number(least) + " to " + json_number(most);
  if (!value_->is_number()) expected(wanted);
  const double number = value_->to_number<double>();
  if (!(number >= least && number <= most)) expected(wanted);
  return number;
}

std::uint64_t JsonPlace::integer(std::uint64_t least, std::uint64_t most) const {
  const std::string wanted =
      "an integer from " + std::to_string(least) + " to " + std::to_string(most);
  json::error_code error;
  if (!value_->is_number()) expected(wanted);
  const auto number = value_->to_number<std::uint64_t>(error);  // 3.0 is accepted, 3.5 and -1 not
  if (error || number < least || number > most) expected(wanted);
  return number;
}

std::uint16_t JsonPlace::port() const {
  return static_cast<std::uint16_t>(integer(0, 65535));
}

std::string_view JsonPlace::one_of(std::initializer_list<std::string_view> words) const {
  if (value_->is_string()) {
    const json::string& text = value_->get_string();
    for (const std::string_view word : words) {
      if (is_lower_equal(word, {text.data(), text.size()})) return word;
    }
  }
  std::string wanted;
  for (const std::string_view& word : words) {
    if (!wanted.empty()) wanted += &word == words.end() - 1 ? " or " : ", ";
    wanted += '"' + std::string{word} + '"';
  }
  expected(wanted);
}

std::optional<JsonPlace> JsonPlace::find(std::string_view key) const {
  const json::value* member = object().if_contains(key);
  if (member == nullptr || member->is_null()) return std::nullopt;
  return JsonPlace{*member, path_ + "/" + in_pointer(key), *context_};
}

std::optional<JsonPlace> JsonPlace::find_filled(std::string_view key) const {
  auto member = find(key);
  const bool empty = member && (member->value().is_string() || member->value().is_array()) &&
                     says_nothing(member->value());
  return empty ? std::nullopt : member;
}

void JsonPlace::only(std::initializer_list<std::string_view> known,
                     std::initializer_list<std::string_view> ignored) const {
  for (const std::string_view key : ignored) {
    const auto member = find(key);
    if (member && !says_nothing(member->value())) member->notice("has no effect in muster-dev");
  }
  std::vector<std::string> fields{known.begin(), known.end()};
  fields.insert(fields.end(), ignored.begin(), ignored.end());
  for (const auto& member : object()) {
    const std::string_view key{member.key().data(), member.key().size()};
    if (member.value().is_null() || std::ranges::find(fields, key) != fields.end()) continue;
    unknown(key, fields);
  }
}

void JsonPlace::unknown(std::string_view key, std::vector<std::string> fields) const {
  const JsonPlace place = *find(key);
  const auto meant = nearest(key, fields);
  const std::string hint = meant ? "; did you mean " + *meant + "?" : "";
  // A different first letter indicates another word, such as "maintainer" for "container".
  const bool is_typo = meant && key.size() >= kSlipLetters &&
                       is_lower_equal(key.substr(0, 1), std::string_view{*meant}.substr(0, 1));
  if (is_typo && context_->typos == Typos::reject) place.fail("unknown field" + hint);
  place.notice("unknown field, ignored (as in Marathon)" + hint);
}

}  // namespace muster::dev
