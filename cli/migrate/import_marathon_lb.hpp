#pragma once

#include <string_view>

#include "cli/migrate/import.hpp"

namespace muster::cli {

/// Converts a marathon-lb command line, such as "sse --group external --marathon
/// http://10.0.0.1:8080", to [marathon] and [edge] sections. The program name is optional, and
/// shell quoting applies. An error identifies the invalid argument.
Result<ImportedConfig, std::string> import_marathon_lb(std::string_view line);

/// `muster import marathon-lb LINE`, with the output and exit statuses of import_file().
int import_line(const std::string& line);

}  // namespace muster::cli
