#pragma once

#include <cstdint>
#include <string_view>

namespace muster::marathon {

/// Converts a time such as `2016-10-13T13:31:39.067Z`, with 0 to 9 decimals, to Unix milliseconds.
/// Returns 0 if the text is invalid.
std::int64_t parse_timestamp(std::string_view text) noexcept;

}  // namespace muster::marathon
