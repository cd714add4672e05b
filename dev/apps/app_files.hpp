#pragma once

#include <stdexcept>
#include <string>
#include <vector>

#include "dev/apps/app.hpp"

namespace muster::dev {

/// An error in the user's arguments or files. It causes exit status 2.
struct UsageError : std::runtime_error {
  using std::runtime_error::runtime_error;
};

/// Prints the error to stderr, with control characters replaced.
void print_usage_error(const UsageError& error);

/// Returns the file's content. Throws UsageError.
std::string read_file(const std::string& path);

/// Loads the apps of all files, and prints notices and warnings to stderr. Throws UsageError.
std::vector<App> load_apps(const std::vector<std::string>& files, bool stand_ins);

/// Prints a summary of each file. Returns the exit status: 2 if any file is invalid, and otherwise
/// 3 if the daemon would report a label.
int check_files(const std::vector<std::string>& files);

}  // namespace muster::dev
