#pragma once

#include <string>
#include <string_view>

namespace muster::dev {

/// Merges `extra` into `base` section by section, because TOML forbids repeating a section. A key
/// in `extra` replaces the same key in `base`, whose values must each be on one line. Errors in
/// `extra` are preserved for the daemon to report.
std::string merge_toml(std::string_view base, std::string_view extra);

}  // namespace muster::dev
