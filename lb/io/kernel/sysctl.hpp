#pragma once

#include <fstream>

namespace muster::lb {

/// Whether the kernel's setting in this file of /proc/sys is a number other than 0.
inline bool is_on(const char* path) {
  std::ifstream file{path};
  int on = 0;
  return file >> on && on != 0;
}

}  // namespace muster::lb
