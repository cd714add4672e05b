#pragma once

#include <chrono>
#include <cstddef>

#include <boost/asio/io_context.hpp>
#include <boost/asio/thread_pool.hpp>

#include "base/time.hpp"

/// Runs real I/O code in virtual time. In a program that links muster_virtual_time, the steady
/// clock and the system clock stand still until the test advances them, and Asio's timers follow.
namespace muster::testing {

void advance_virtual_time(Duration duration);
/// Sets the system clock. The steady clock does not change.
void set_virtual_system_time(std::chrono::system_clock::time_point time);

/// Runs `context` until nothing more can happen at the current time: no handler is ready, the
/// `threads` threads of `workers` are idle, and no packet is in transit on loopback.
void run_until_idle(boost::asio::io_context& context, boost::asio::thread_pool& workers,
                    std::size_t threads);

}  // namespace muster::testing
