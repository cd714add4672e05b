#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <boost/json/value.hpp>

#include "base/endpoint.hpp"
#include "base/prefix.hpp"
#include "base/result.hpp"

namespace muster::network {

namespace json = boost::json;

/// Parses a JSON object, or returns an error message.
Result<json::object, std::string> parse_object(std::string_view json);

/// Reads the members of a JSON object by name and records the first error. After an error, the
/// returned values are meaningless.
class JsonFields {
 public:
  /// `where` is the object's path in messages, such as `networks[0].`. `problem` receives the first
  /// error and must outlive this object.
  JsonFields(const json::object& object, std::string where, std::string& problem)
      : object_{object}, where_{std::move(where)}, problem_{problem} {}

  /// Returns null if the member is absent or null.
  const json::value* find(std::string_view name) const;
  std::string where(std::string_view name) const { return where_ + std::string{name}; }
  void fail(std::string_view name, std::string_view expected);

  // Each function records an error if the member has the wrong type. Only the `optional_` functions
  // accept an absent member.
  std::string text(std::string_view name, std::size_t max);
  std::string optional_text(std::string_view name, std::size_t max);
  std::int64_t number(std::string_view name, std::int64_t min, std::int64_t max);
  Port port(std::string_view name);
  bool optional_flag(std::string_view name);
  const json::array& optional_list(std::string_view name, std::size_t max);
  std::optional<IpAddress> optional_address(std::string_view name);
  std::optional<Prefix> optional_prefix(std::string_view name, Family family);

 private:
  const json::object& object_;
  std::string where_;
  std::string& problem_;
};

}  // namespace muster::network
