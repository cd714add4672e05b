#pragma once

#include <cstddef>
#include <new>
#include <string>

namespace muster {

/// Reserves a capacity of `bytes`. Returns false if the allocation fails.
///
/// Untouched pages cost only address space, so a peer that announces a large size and sends little
/// uses little memory. A growing string would instead be copied on the control thread, which takes
/// half a second or more at 256 MiB.
inline bool try_reserve(std::string& text, std::size_t bytes) noexcept {
  try {
    text.reserve(bytes);
  } catch (const std::bad_alloc&) {
    return false;
  }
  return true;
}

}  // namespace muster
