#pragma once

#include <utility>
#include <vector>

#include <boost/asio/awaitable.hpp>

#include "base/result.hpp"
#include "base/time.hpp"

namespace muster::cli {

/// An asynchronous operation of a command. It may store its results through references to the
/// caller's variables, because it has ended when block_on() returns.
using Operation = boost::asio::awaitable<ErrorCode>;

struct Completion {
  ErrorCode error;          // timed_out if the limit expired
  double milliseconds = 0;  // elapsed time
};

/// Runs the operation on this thread until it ends or `limit` expires.
Completion block_on(Operation operation, Duration limit);
/// Runs the operations concurrently, each with `limit`. The results have the same order.
std::vector<Completion> block_on(std::vector<Operation> operations, Duration limit);

}  // namespace muster::cli
