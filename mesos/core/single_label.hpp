#pragma once

#include <optional>
#include <string_view>

/// The task label MUSTER_SINGLE, which lets only the newest instance of an app serve.
namespace muster::mesos {

/// Ignores letter case, surrounding white space and Aurora's prefix.
bool is_single_label(std::string_view key);

/// Accepts true, yes, on and 1, or false, no, off and 0, in any letter case and with surrounding
/// white space. Returns nothing for any other value.
std::optional<bool> parse_single_value(std::string_view value);

}  // namespace muster::mesos
