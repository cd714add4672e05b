#pragma once

#include <string_view>

namespace muster::testing {

/// Marks the running test case as skipped because this machine is missing a prerequisite. The
/// caller must then return. The test program exits with status 77, which CTest reports as a skip.
///
/// Call it before the first assertion. A test case that both asserts and skips fails, so that a
/// skip cannot hide a result.
void skip(std::string_view reason);

}  // namespace muster::testing
