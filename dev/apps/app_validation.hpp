#pragma once

#include <optional>
#include <string>
#include <vector>

#include <boost/json/value.hpp>

namespace muster::dev {

/// Marathon's response to a definition that it does not accept.
struct Rejection {
  struct Violation {
    std::string path;  // in Marathon's notation: "/portDefinitions(0)/name"
    std::string error;
  };
  int status = 422;
  std::string message;
  std::vector<Violation> violations = {};
};

/// Returns the reason why Marathon 1.11 rejects an app, a pod or a group, or nothing if it accepts
/// the definition. Covers the rules for IDs, commands, networks, ports and checks. Values of the
/// wrong type are left to parse_apps().
std::optional<Rejection> marathon_rejection(const boost::json::value& definition);

/// Checks only that a group's apps are its direct children. `path` is the group's absolute ID,
/// which is empty for the root.
std::optional<Rejection> group_rejection(const boost::json::value& group, const std::string& path);

/// Returns the body of Marathon's response.
std::string rejection_json(const Rejection& rejection);

/// Returns the rejection as one line of text.
std::string rejection_text(const Rejection& rejection);

}  // namespace muster::dev
