#include "cli/block_on.hpp"

#include <chrono>
#include <exception>
#include <variant>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>

#include "base/io/async.hpp"

namespace muster::cli {
namespace {

/// Adapts an operation to with_timeout(), which requires a Result.
boost::asio::awaitable<Result<std::monostate>> as_result(Operation operation) {
  const ErrorCode error = co_await std::move(operation);
  if (error) co_return error;
  co_return std::monostate{};
}

}  // namespace

Completion block_on(Operation operation, Duration limit) {
  std::vector<Operation> operations;
  operations.push_back(std::move(operation));
  return block_on(std::move(operations), limit).front();
}

std::vector<Completion> block_on(std::vector<Operation> operations, Duration limit) {
  std::vector<Completion> completions(operations.size());
  boost::asio::io_context context;
  const TimePoint start = Clock::now();
  std::size_t running = operations.size();
  for (std::size_t i = 0; i < operations.size(); ++i) {
    boost::asio::co_spawn(context, with_timeout(as_result(std::move(operations[i])), limit),
                          [&, i](std::exception_ptr failure, Result<std::monostate> result) {
                            if (failure) std::rethrow_exception(failure);
                            const std::chrono::duration<double, std::milli> elapsed =
                                Clock::now() - start;
                            completions[i] = {result.error(), elapsed.count()};
                            if (--running == 0)
                              context.stop();  // An operation may leave idle waits behind.
                          });
  }
  context.run();
  return completions;
}

}  // namespace muster::cli
