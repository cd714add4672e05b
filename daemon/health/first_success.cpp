#include "daemon/health/first_success.hpp"

#include <cstddef>
#include <utility>

#include "base/io/either.hpp"

namespace muster::daemon {
namespace {

struct AttemptRace {
  std::size_t running;
  Duration timeout;
  bool has_success = false;
};

/// Returns early only if that decides the race, because either() then cancels the others.
boost::asio::awaitable<void> run_attempt(boost::asio::awaitable<bool> attempt, AttemptRace& race) {
  const bool has_succeeded = co_await std::move(attempt);
  race.has_success = race.has_success || has_succeeded;
  if (!race.has_success && --race.running > 0) co_await sleep_for(race.timeout);
}

}  // namespace

boost::asio::awaitable<bool> any_succeeds(std::vector<boost::asio::awaitable<bool>> attempts,
                                          Duration timeout) {
  if (attempts.empty()) co_return false;
  AttemptRace race{attempts.size(), timeout};
  auto all = sleep_for(timeout);
  for (auto& attempt : attempts)
    all = either(run_attempt(std::move(attempt), race), std::move(all));
  co_await std::move(all);
  co_await leave_if_cancelled();
  co_return race.has_success;
}

}  // namespace muster::daemon
