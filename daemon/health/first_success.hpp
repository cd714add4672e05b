#pragma once

#include <vector>

#include <boost/asio/awaitable.hpp>

#include "base/time.hpp"

namespace muster::daemon {

/// Runs the attempts concurrently. Returns true, and cancels the others, as soon as one returns
/// true. Returns false once all have failed, or after `timeout`.
boost::asio::awaitable<bool> any_succeeds(std::vector<boost::asio::awaitable<bool>> attempts,
                                          Duration timeout);

}  // namespace muster::daemon
