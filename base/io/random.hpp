#pragma once

#include <cstddef>

namespace muster {

/// Fills `out`, at most 256 bytes, with cryptographically secure random bytes. Aborts on failure.
void fill_random(void* out, std::size_t size);

}  // namespace muster
