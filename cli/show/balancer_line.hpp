#pragma once

#include <string>

#include <boost/json/value.hpp>

namespace muster::cli {

/// The line of `muster status` about the kernel: what balances, and how much of it.
std::string balancer_line(const boost::json::value& lb);

}  // namespace muster::cli
