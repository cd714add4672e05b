#include "daemon/state/saver.hpp"

#include <chrono>
#include <utility>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/use_awaitable.hpp>

#include "base/io/bulk.hpp"
#include "metrics/instruments.hpp"

namespace muster::daemon {
namespace {

namespace asio = boost::asio;

constexpr Duration kIdle{3'600'000};  // how long the timer sleeps with nothing due
constexpr Duration kAskAgain{100};    // whether all is there, at the earliest

double unix_time() {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  return std::chrono::duration<double>(now).count();
}

}  // namespace

Saver::Saver(asio::any_io_executor control, asio::any_io_executor disk, Duration delay,
             std::uint64_t seed, prometheus::Registry& registry, Begin begin, Ready ready,
             OnError on_error)
    : control_{std::move(control)},
      disk_{std::move(disk)},
      delay_{delay},
      rng_{seed},
      waiting_since_{metrics::gauge(registry, "muster_cluster_unsaved_since_timestamp_seconds",
                                    "Unix time of the oldest change that is not yet saved to the "
                                    "state directory, or 0 if there is none")},
      begin_{std::move(begin)},
      ready_{std::move(ready)},
      on_error_{std::move(on_error)},
      timer_{control_} {}

void Saver::changed() {
  if (waiting_since_.Value() == 0) waiting_since_.SetToCurrentTime();
  if (!std::exchange(changed_, true)) timer_.cancel();
}

asio::awaitable<void> Saver::run() {
  co_await asio::this_coro::throw_if_cancelled(false);
  const auto state = co_await asio::this_coro::cancellation_state;
  const auto stopping = [&state] { return state.cancelled() != asio::cancellation_type::none; };
  while (changed_ || is_partial_ || !stopping()) {
    if (!stopping()) {
      // The end of the save that is under way cancels the wait, as a change does.
      timer_.expires_after(wait());
      const auto [error] = co_await timer_.async_wait(asio::as_tuple(asio::use_awaitable));
      if (error && !stopping()) continue;
    }
    if (stopping() && is_partial_) changed_ = true;
    if (!changed_ || (writing_ && !stopping())) continue;
    if (!stopping() && !ready_()) {
      rested_at_ = Clock::now() + kAskAgain;
      continue;
    }
    changed_ = false;
    begun_ = unix_time();
    Save save = begin_(stopping());
    is_partial_ = save.is_partial;
    while (!save.collect()) {
      if (!stopping()) co_await yield_to_others(control_);
    }
    write(std::move(save));
  }
}

Duration Saver::wait() {
  if (!changed_ || writing_) return kIdle;
  if (!error_.empty()) return kRetry;
  const Duration rest =
      std::max(delay_, std::chrono::duration_cast<Duration>(rested_at_ - Clock::now()));
  return rest + Duration{rng_.below(static_cast<std::uint64_t>(rest.count()) / 2 + 1)};
}

void Saver::write(Save save) {
  writing_ = true;
  writing_since_ = Clock::now();
  asio::post(disk_, [this, write = std::move(save.write)]() mutable {
    const Result<std::size_t> done = write();
    write = nullptr;  // what it holds is much, and freed here
    asio::post(control_, [this, done] { written(done); });
  });
}

void Saver::written(const Result<std::size_t>& done) {
  writing_ = false;
  error_ = done ? std::string{} : done.error().message();
  if (!done) {
    changed_ = true;
    on_error_(done.error());
  } else {
    waiting_since_.Set(changed_ ? begun_ : 0);
    rested_at_ = Clock::now() + rest_after(*done);
  }
  timer_.cancel();
}

}  // namespace muster::daemon
