#pragma once

#include <cstddef>
#include <filesystem>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"

namespace muster {

/// Replaces the file as one: whoever reads `path` at any instant, also after a power cut, finds
/// either the old or the new content whole. Writes `<path>.new` beside it (mode 0600, or owner and
/// mode of the file that is there, as far as this process may give them), syncs it, renames it,
/// syncs the folder. Blocks on the disk: for a worker thread, one writer per path. Errors: the
/// failed call's errno; the old content stays and no temporary file is left behind.
/// If `mode` is given, the new file has these permissions, regardless of the old file and the
/// umask.
Result<void> replace_file(const std::filesystem::path& path, std::span<const std::byte> content,
                          std::optional<unsigned> mode = {});
Result<void> replace_file(const std::filesystem::path& path, std::string_view content,
                          std::optional<unsigned> mode = {});

/// The same for what is too much to be held at once: each piece is valid until the next is asked
/// for, and an empty one ends it. Returns the octets written.
using Pieces = std::function<std::span<const std::byte>()>;
Result<std::size_t> replace_in_pieces(const std::filesystem::path& path, const Pieces& next,
                                      std::optional<unsigned> mode = {});

/// The whole file. Blocks on the disk. Errors: no_such_file_or_directory (usual at a first
/// start), file_too_large above `max_bytes`, not a regular file: invalid_argument; else errno.
Result<std::vector<std::byte>> read_file(const std::filesystem::path& path, std::size_t max_bytes);

/// Like read_file(), but also reads pipes and devices, and can therefore block on them.
Result<std::string> read_text(const std::filesystem::path& path,
                              std::size_t max_bytes = std::size_t{64} << 20);

}  // namespace muster
