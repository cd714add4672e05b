#pragma once

// Translates the ACLs and conditions in marathon-lb templates. Only tests that read the client's
// connection or request are accepted: no files, variables, converters or regular expressions.

#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace muster::edge {

/// The tests of each ACL, by name. An ACL matches if any of its tests matches.
using Acls = std::map<std::string, std::vector<std::vector<std::string>>>;

/// Adds the ACLs that a template defines.
void collect_acls(std::string_view text, Acls& acls);

struct RuleCondition {
  std::string text;                    // " if A B || C"; empty if the rule always applies
  std::vector<std::string> acl_lines;  // must precede the rule
  bool reads_request = false;          // not valid in a response rule

  /// Returns `text`, further limited to the requests that the frontend received.
  std::string within_frontend(std::string_view frontend) const;
};

/// Translates the words from `if` or `unless` onward for use in the app's backend, where tests for
/// the app's own host and path are always true. Returns nothing if a test is unsupported.
std::optional<RuleCondition> translate_condition(std::span<const std::string> words,
                                                 const Acls& acls);

struct RouteCondition {
  std::vector<std::string> hosts;  // see hosts_of_test()
  bool tests_host = false;         // or the app ID
};

/// Translates the condition of `use_backend`. Returns nothing unless it only tests the host, the
/// PATH label or the app ID.
std::optional<RouteCondition> translate_route(std::span<const std::string> words, const Acls& acls);

}  // namespace muster::edge
