#pragma once

// Finds access rules under a wrong label name. If such a label were only ignored, its port would be
// open to everyone.

#include <cstddef>
#include <optional>
#include <string_view>
#include <vector>

#include "base/app.hpp"

namespace muster::edge {

/// A label that has no effect, although its value is a valid access rule.
struct StrayRule {
  std::string_view label;
  std::string_view kind;            // kAuthLabel or kAllowlistLabel
  std::optional<std::size_t> port;  // unset if the label names none of the app's ports
};

/// The result refers to the strings of `labels`.
std::vector<StrayRule> find_stray_rules(const Labels& labels, std::size_t port_count);

/// Removes the access rules of ports that a deployment may be adding, for an app whose new port
/// count is not known yet. `old_labels` and `old_port_count` are those of a running task. Keeps all
/// labels if one of that task's access rules is gone, because its index may have been mistyped.
Labels without_rules_of_new_ports(Labels labels, const Labels& old_labels,
                                  std::size_t old_port_count);

}  // namespace muster::edge
