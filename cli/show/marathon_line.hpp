#pragma once

#include <string>

#include <boost/json/value.hpp>

namespace muster::cli {

/// The line of `muster status` about Marathon's own health checks; empty: no node is to ask for
/// them.
std::string marathon_line(const boost::json::value& part);

}  // namespace muster::cli
