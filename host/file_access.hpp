#pragma once

#include <cstdint>
#include <filesystem>
#include <string>

namespace muster::daemon {

enum class Access : std::uint8_t { granted, no_file, no_folder };

/// Whether that user, with all its groups, may read the file and enter the folder that it is in:
/// asked of the kernel, by a process that becomes the user. For root. `granted` also where there is
/// no such user.
Access access_of(const std::string& user, const std::filesystem::path& file);

}  // namespace muster::daemon
