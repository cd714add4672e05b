#pragma once
// The fuzz targets of the program fuzz_replay. cmake/TestsTogether.cmake registers them.

#include <cstddef>
#include <cstdint>

namespace muster::testing {

/// The signature of LLVMFuzzerTestOneInput.
using FuzzTarget = int (*)(const std::uint8_t* data, std::size_t size);

/// Returns true, so that the initializer of a constant can call it.
bool register_fuzz_target(const char* name, FuzzTarget target);

}  // namespace muster::testing

#define MUSTER_REGISTER_FUZZ_TARGET(name) \
  [[maybe_unused]] const bool kIsRegistered = ::muster::testing::register_fuzz_target(#name, name);
