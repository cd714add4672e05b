#include <cstddef>
#include <cstdint>
#include <string_view>

#include "base/assert.hpp"
#include "host/sandbox.hpp"

using muster::host::PathAccess;

// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer requires this name.
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  muster::host::Sandbox sandbox{"muster.service"};
  sandbox.apply({reinterpret_cast<const char*>(data), size});
  (void)sandbox.is_on_command_line("/etc/m.toml");
  // A path that cannot be read cannot be written either.
  MUSTER_ASSERT(sandbox.denial("/home/a/b", PathAccess::read).empty() ||
                !sandbox.denial("/home/a/b", PathAccess::write).empty());
  return 0;
}
