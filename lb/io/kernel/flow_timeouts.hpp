#pragma once

#include <vector>

#include "base/endpoint.hpp"
#include "base/io/nft/table_writer.hpp"

namespace muster::lb {

using muster::nft::FlowTimeout;

/// Returns the conntrack timeouts that VIP flows need beyond the kernel's defaults, or the host's
/// settings where those are longer. An expired flow loses its NAT entry: a late response is
/// dropped, and the client's next packet may reach another backend.
std::vector<FlowTimeout> extended_timeouts(Protocol protocol);

}  // namespace muster::lb
