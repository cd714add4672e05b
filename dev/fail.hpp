#pragma once

#include <cerrno>
#include <string>
#include <system_error>

namespace muster::dev {

/// Throws a std::system_error for the current errno.
[[noreturn]] inline void fail(const std::string& what) {
  throw std::system_error{errno, std::generic_category(), what};
}

}  // namespace muster::dev
