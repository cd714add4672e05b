#pragma once

#include <string>

#include "api/diagnosis.hpp"

namespace muster::cli {

/// Describes how this node handles the outside clients of a VIP with the option `direct_return`.
inline std::string describe_return_mode(const api::DirectReturn& mode) {
  if (mode.is_direct()) return "direct return";
  return "masquerading instead of direct return: " + *mode.message + " [" + *mode.reason + ']';
}

}  // namespace muster::cli
