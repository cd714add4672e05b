#pragma once

// Reports unexpected exceptions. One in the process's own work is fatal. One in the work for a
// client ends only that work. These functions may be called on any thread.

#include <exception>
#include <string_view>

namespace muster {

/// Returns false if `failure` is null, or is the cancellation of a coroutine.
bool is_unexpected(const std::exception_ptr& failure);

/// Logs the exception and aborts, so that the service manager records a failure.
[[noreturn]] void abort_with(const std::exception_ptr& failure);

/// Passes the uncaught exceptions of all threads to abort_with().
void log_uncaught_exceptions();

/// Logs that the work for a client, such as "an HTTP request", has failed. Ignores a cancellation.
/// The limits of LogOnce apply, because a client can repeat its request.
void log_isolated(std::string_view description,
                  const std::exception_ptr& failure = std::current_exception());

/// Runs `work`. If it throws, calls log_isolated() and returns false.
template <class Work>
bool run_isolated(std::string_view description, const Work& work) {
  try {
    work();
    return true;
  } catch (...) {
    log_isolated(description);
    return false;
  }
}

}  // namespace muster
