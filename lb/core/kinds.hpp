#pragma once

#include <array>

#include "base/endpoint.hpp"

namespace muster::lb {

/// Lists for iterating over all address families and protocols.
inline constexpr std::array kFamilies{Family::v4, Family::v6};
inline constexpr std::array kProtocols{Protocol::tcp, Protocol::udp};

}  // namespace muster::lb
