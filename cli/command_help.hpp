#pragma once

#include <CLI/CLI.hpp>
#include <string>

namespace muster::cli::command_line {

/// Renders the help page of `muster` or of one command, wrapped to 80 columns.
///
/// The first line of a description is the summary in the command list. An option's `option_text` is
/// its value name, and the footer is printed as it is. deploy/package/cli_reference.py parses this
/// layout.
std::string render_help(const CLI::App& app);

}  // namespace muster::cli::command_line
