#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace muster::cli {

/// Returns `text` without secrets, for a public bug report. Redacts every occurrence of `secrets`,
/// credentials and queries in URLs, values after words like `password`, `token` or `Authorization`,
/// runs of 64 hexadecimal digits, and PEM blocks. The path of a secret file is kept.
std::string redact(std::string_view text, const std::vector<std::string>& secrets);

}  // namespace muster::cli
