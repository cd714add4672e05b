#pragma once

#include <string>

#include <boost/json/value.hpp>

namespace muster::cli {

/// What the daemon says is wrong with its node, a line each, the worst first; empty: nothing is, or
/// it is of a version that does not say. `status` is the answer to /v1/status.
std::string show_problems(const boost::json::value& status);

}  // namespace muster::cli
