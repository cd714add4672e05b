#pragma once

#include <cstdint>
#include <filesystem>
#include <string>

namespace muster::host {

enum class ReadAccess : std::uint8_t { granted, file_denied, directory_denied };

/// Whether that user, with all its groups, may read the file and enter the folder that it is in:
/// asked of the kernel, by a process that becomes the user. For root. `granted` also where there is
/// no such user.
ReadAccess read_access(const std::string& user, const std::filesystem::path& file);

}  // namespace muster::host
