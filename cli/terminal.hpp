#pragma once

#include <cstddef>
#include <string>
#include <sys/ioctl.h>

namespace muster::cli {

inline constexpr std::size_t kPageWidth = 80;

/// Returns the size of the terminal on standard output, or 80 by 24 if it is unknown.
winsize terminal_size();

/// Appends `text` to `line`, continuing on new lines that are indented as far as `line` is long.
std::string wrap(std::string line, const std::string& text, std::size_t columns = kPageWidth);

}  // namespace muster::cli
