#pragma once

#include <string>
#include <string_view>

namespace muster::metrics {

/// Compresses `body` into one gzip member (RFC 1952).
std::string gzip(std::string_view body);

}  // namespace muster::metrics
