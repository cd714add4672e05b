#pragma once

#include <boost/asio/awaitable.hpp>

#include "base/time.hpp"

namespace muster {

/// Both run; the first to end ends the other. A bug in either surfaces as itself.
boost::asio::awaitable<void> either(boost::asio::awaitable<void> one,
                                    boost::asio::awaitable<void> other);

/// Runs both concurrently, and waits for both.
boost::asio::awaitable<void> both(boost::asio::awaitable<void> one,
                                  boost::asio::awaitable<void> other);

boost::asio::awaitable<void> sleep_for(Duration time);

/// Ends the caller, as cancellation does everywhere, if it has been cancelled. For where a wait has
/// come back without a result, before that is taken for a failure.
boost::asio::awaitable<void> leave_if_cancelled();

}  // namespace muster
