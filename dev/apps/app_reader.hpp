#pragma once

#include <cstdint>
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include <boost/json/object.hpp>
#include <boost/json/value.hpp>

#include "dev/apps/app.hpp"

namespace muster::dev {

/// Thrown inside the parser of app definitions only; parse_apps() turns it into its result.
struct AppFault {
  AppError error;
};

/// The state that all places of one document share.
struct ReadContext {
  Typos typos = Typos::reject;
  std::vector<std::string> notices = {};
  std::vector<std::string> warnings = {};
};

/// A JSON value and where it stands in its document, so that every complaint can name the place.
/// Borrows the document and the context.
class JsonPlace {
 public:
  JsonPlace(const boost::json::value& value, std::string path, ReadContext& context)
      : value_{&value}, path_{std::move(path)}, context_{&context} {}

  const std::string& path() const noexcept { return path_; }
  const boost::json::value& value() const noexcept { return *value_; }

  /// Throws AppFault: "expected WANTED, not <what stands there>".
  [[noreturn]] void expected(std::string_view wanted) const;
  /// Throws AppFault with `what` as it is.
  [[noreturn]] void fail(std::string what) const;
  /// Adds a notice.
  void notice(std::string_view what) const;
  /// Adds a warning.
  void warn(std::string_view what) const;
  /// Calls `read` with the member `key`, if it exists. An error in it becomes a notice, so an
  /// invalid value does not prevent the app from running.
  template <class Reader>
  void read_if_valid(std::string_view key, const Reader& read) const {
    const std::optional<JsonPlace> member = find(key);
    if (!member) return;
    try {
      read(*member);
    } catch (const AppFault& fault) {
      member->notice("ignored: " + fault.error.where + ": " + fault.error.what);
    }
  }

  const boost::json::object& object() const;
  std::vector<JsonPlace> items() const;
  std::string text() const;
  bool boolean() const;
  double number(double least, double most) const;
  std::uint64_t integer(std::uint64_t least, std::uint64_t most) const;
  std::uint16_t port() const;  // 0 to 65535
  /// The one of `words` that stands there, in whatever letter case, as Marathon reads them.
  std::string_view one_of(std::initializer_list<std::string_view> words) const;

  /// The member, or nothing if it is absent or null.
  std::optional<JsonPlace> find(std::string_view key) const;
  /// The same, and nothing if it is an empty text or list.
  std::optional<JsonPlace> find_filled(std::string_view key) const;
  /// A notice for each member of `ignored` that says more than its absence would. What is neither
  /// there nor in `known` is ignored too, as Marathon does, unless it seems to be a slip.
  void only(std::initializer_list<std::string_view> known,
            std::initializer_list<std::string_view> ignored = {}) const;

 private:
  void unknown(std::string_view key, std::vector<std::string> fields) const;

  const boost::json::value* value_;
  std::string path_;
  ReadContext* context_;
};

}  // namespace muster::dev
