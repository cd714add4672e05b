#pragma once

#include <stdexcept>
#include <string>
#include <vector>

#include "dev/apps/app.hpp"

namespace muster::dev {

/// What the user wrote is wrong: exit status 2, as for every configuration error.
struct UsageError : std::runtime_error {
  using std::runtime_error::runtime_error;
};

/// On stderr, and on one line whatever is quoted in it.
void complain(const UsageError& error);

/// Throws UsageError.
std::string read_file(const std::string& path);

/// The apps of all files; what has no effect in them is said on stderr. Throws UsageError.
std::vector<App> load_apps(const std::vector<std::string>& files, bool stand_ins);

/// Prints what stands in each file. Returns the exit status: 2 if one is wrong.
int check_files(const std::vector<std::string>& files);

}  // namespace muster::dev
