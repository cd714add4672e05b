#pragma once

#include <string_view>

namespace muster::edge {

/// Returns true if `HAPROXY_{n}_` followed by `name` is a known label.
bool is_port_label(std::string_view name) noexcept;
/// Returns true if the label's value consists of HAProxy directives.
bool is_template(std::string_view name) noexcept;

/// Returns the label that replaces a template directive, or an empty string.
std::string_view label_instead_of(std::string_view line) noexcept;

}  // namespace muster::edge
