#pragma once

#include <map>
#include <string>
#include <string_view>

#include "edge/core/config_text.hpp"

namespace muster::edge {

/// The files in edge.d, by name. `global.cfg`, `defaults.cfg`, `http.cfg` and `tcp.cfg` contain
/// lines for those sections; other `.cfg` files contain complete sections.
using AdditionFiles = std::map<std::string, std::string>;

/// Merges the files, each under a comment with its name. Accepts CRLF, a byte order mark, and the
/// section's heading inside its file.
Additions additions_of(const AdditionFiles& files);

/// Removes a leading byte order mark.
std::string_view without_bom(std::string_view text) noexcept;

/// Returns the first alert in HAProxy's output, without its prefix.
std::string first_alert(const std::string& output);

}  // namespace muster::edge
