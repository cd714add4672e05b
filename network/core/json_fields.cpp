#include "network/core/json_fields.hpp"

#include <boost/json/parse.hpp>

namespace muster::network {

Result<json::object, std::string> parse_object(std::string_view text) {
  boost::system::error_code error;
  json::value document = json::parse(text, error);
  if (error) return "invalid JSON: " + error.message();
  if (!document.is_object()) return std::string{"expected a JSON object"};
  return std::move(document.as_object());
}

const json::value* JsonFields::find(std::string_view name) const {
  const json::value* found = object_.if_contains(name);
  return found == nullptr || found->is_null() ? nullptr : found;
}

void JsonFields::fail(std::string_view name, std::string_view expected) {
  if (problem_.empty()) problem_ = where(name) + ": expected " + std::string{expected};
}

std::string JsonFields::text(std::string_view name, std::size_t max) {
  std::string value = optional_text(name, max);
  if (value.empty()) fail(name, "a non-empty string");
  return value;
}

std::string JsonFields::optional_text(std::string_view name, std::size_t max) {
  const json::value* value = find(name);
  if (value == nullptr) return {};
  if (!value->is_string() || value->get_string().size() > max) {
    fail(name, "a string of at most " + std::to_string(max) + " bytes");
    return {};
  }
  return std::string{value->get_string()};
}

std::int64_t JsonFields::number(std::string_view name, std::int64_t min, std::int64_t max) {
  const json::value* value = find(name);
  boost::system::error_code error;
  const auto number = value == nullptr ? min - 1 : value->to_number<std::int64_t>(error);
  if (!error && number >= min && number <= max) return number;
  fail(name, "an integer from " + std::to_string(min) + " to " + std::to_string(max));
  return min;
}

Port JsonFields::port(std::string_view name) {
  return *Port::from(static_cast<std::uint64_t>(number(name, 1, 65535)));
}

bool JsonFields::optional_flag(std::string_view name) {
  const json::value* value = find(name);
  if (value == nullptr) return false;
  if (!value->is_bool()) fail(name, "true or false");
  return value->is_bool() && value->get_bool();
}

const json::array& JsonFields::optional_list(std::string_view name, std::size_t max) {
  static const json::array none;
  const json::value* value = find(name);
  if (value == nullptr) return none;
  if (value->is_array() && value->get_array().size() <= max) return value->get_array();
  fail(name, "a list of at most " + std::to_string(max) + " entries");
  return none;
}

std::optional<IpAddress> JsonFields::optional_address(std::string_view name) {
  constexpr std::size_t kLongest = 45;
  const std::string value = optional_text(name, kLongest);
  const auto address = IpAddress::parse(value);
  if (!address && !value.empty()) fail(name, "an IP address");
  return address;
}

std::optional<Prefix> JsonFields::optional_prefix(std::string_view name, Family family) {
  constexpr std::size_t kLongest = 49;
  const std::string value = optional_text(name, kLongest);
  if (value.empty()) return std::nullopt;
  const auto prefix = Prefix::parse(value);
  if (prefix && prefix->address.family() == family) return prefix;
  fail(name, family == Family::v4 ? "a subnet like 9.0.0.0/8" : "a subnet like fd01:b::/64");
  return std::nullopt;
}

}  // namespace muster::network
