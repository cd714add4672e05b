#pragma once

#include <cstdint>

namespace muster::http {

/// A certificate's validity period, in Unix seconds.
struct Validity {
  std::int64_t begins = 0;
  std::int64_t ends = 0;
};

}  // namespace muster::http
