#pragma once

#include <filesystem>
#include <string_view>

#include "base/result.hpp"

namespace muster {

/// Creates a file with the permissions `mode`, regardless of the umask, in place of any existing
/// one. Unlike replace_file(), it is neither atomic nor durable, which makes it much faster. Use it
/// for temporary files and for files that can be regenerated. Blocks on the disk.
Result<void> write_unsynced(const std::filesystem::path& path, std::string_view content,
                            unsigned mode = 0600);

}  // namespace muster
