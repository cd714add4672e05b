#pragma once

#include <string>

namespace muster::testing {

/// Asserts that `actual` equals the file tests/golden/<name>.txt, and reports the first line that
/// differs. With MUSTER_UPDATE_GOLDEN=1 in the environment, rewrites the file first.
///
/// Golden files are the only place where tests depend on the wording of messages.
void check_golden(const std::string& name, const std::string& actual);

}  // namespace muster::testing
