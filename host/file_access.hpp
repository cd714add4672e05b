#pragma once

#include <cstdint>
#include <filesystem>
#include <string>

namespace muster::host {

enum class ReadAccess : std::uint8_t { granted, file_denied, directory_denied };

/// Checks whether `user`, with its supplementary groups, can read the file. The check runs in a
/// child process that switches to the user, so it requires root. Returns `granted` if the user does
/// not exist or the check cannot run.
ReadAccess read_access(const std::string& user, const std::filesystem::path& file);

}  // namespace muster::host
