#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "lb/io/ipvs/kernel.hpp"

/// What can be asked and done about the IPVS driver's things without the driver being open. The
/// ranges in `layout` may be missing: claims and routes say what is ours.
namespace muster::lb::ipvs {

/// How many tables and routes of ours there are.
Result<std::size_t> present(const Layout& layout);

/// Returns the number of TCP connections through muster's services. If there are any, it removes
/// the UDP services, and gives the others no new connections.
Result<std::size_t> drain(const Layout& layout);

/// Removes all guards but the one named `except`. Returns a description of each removed object.
Result<std::vector<std::string>> remove_guards(const Layout& layout, std::string_view except = {});

/// Removes routes, services and tables, in this order; one line for each kind of thing removed.
Result<std::vector<std::string>> cleanup(const Layout& layout);

}  // namespace muster::lb::ipvs
