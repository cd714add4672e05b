#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace muster::cli {

/// What stands where a secret was.
inline constexpr std::string_view kRemoved = "***";

/// `text` without secrets, for a bug report that strangers read: none of `known`, wherever they
/// stand, and nothing that looks like one. That is what a URL has before its host, what follows a
/// word like `password`, `token` or `Authorization`, 64 hexadecimal digits, and PEM blocks. A path
/// to a file with a secret stays.
std::string without_secrets(std::string_view text, const std::vector<std::string>& known);

}  // namespace muster::cli
