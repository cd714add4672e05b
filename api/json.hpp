#pragma once

// Converts the documents of this directory to and from JSON. A document is a struct with a
// BOOST_DESCRIBE_STRUCT declaration, whose members are the keys in order, or a vector of such
// structs. Both functions are instantiated only in json.cpp, which lists the documents.

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <boost/describe/class.hpp>
#include <boost/json/value.hpp>

namespace muster::api {

using Strings = std::vector<std::string>;
/// Whole seconds since an event, or null if the event has never occurred.
using Age = std::optional<std::int64_t>;

/// A member whose key is omitted unless it has a value. In contrast, an empty std::optional is
/// written as null.
template <class T>
class Omittable {
 public:
  Omittable() = default;
  Omittable(T value) : value_(std::move(value)), present_{true} {}

  bool has_value() const { return present_; }
  /// Returns a default-constructed T if the key is omitted.
  const T& operator*() const { return value_; }
  const T* operator->() const { return &value_; }

 private:
  T value_{};
  bool present_ = false;
};

/// Allocates the result from `storage`, which must outlive it.
template <class Document>
boost::json::value to_json(const Document& document, const boost::json::storage_ptr& storage = {});

/// Never fails, so that a client can read older and newer daemons. Unknown keys are ignored. A
/// member keeps its default if its key is missing or has the wrong type, and array elements of the
/// wrong type are skipped.
template <class Document>
Document from_json(const boost::json::value& json);

}  // namespace muster::api
