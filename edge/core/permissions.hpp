#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

namespace muster::edge {

/// The permissions of the HAProxy service. `haproxy -c` cannot check them, because muster runs that
/// command as a different user in a different unit.
struct HaproxyPermissions {
  bool can_change_user = false;  // can change its user or root directory
  /// Returns false if muster can read the path but HAProxy cannot.
  std::function<bool(const std::string& path)> can_read;
  /// Returns true if HAProxy can create the file or socket.
  std::function<bool(const std::string& path)> can_create;
};

/// Returns why HAProxy would fail to start with directives that pass `haproxy -c`, and the fix.
/// Returns an empty string if no problem is found.
std::string find_permission_error(std::string_view text, const HaproxyPermissions& permissions);

/// Splits a line into words as HAProxy does, removing quotes, escapes and comments. Variables are
/// not expanded.
std::vector<std::string> line_words(std::string_view line);

}  // namespace muster::edge
