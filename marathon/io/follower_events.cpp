#include "base/io/either.hpp"
#include "marathon/core/sse.hpp"
#include "marathon/io/follower.hpp"

// GCC 12 does not see that a coroutine frame's new and delete are a pair.
#pragma GCC diagnostic ignored "-Wmismatched-new-delete"

// The follower's event stream, and the fallback to polling while the stream is unusable.

namespace muster::marathon {
namespace asio = boost::asio;
namespace {

constexpr std::size_t kMaxDeferredHints = 16;  // events kept during one app request

/// Returns true if the status means that a retry would fail, too: the server is too old, or a proxy
/// or the account's permissions block the stream.
bool is_permanent_failure(unsigned status) noexcept {
  return (status >= 400 && status < 500) || status == 501;
}

}  // namespace

/// Retries the stream until it works. Returns when a working stream ends, because the leader may
/// have changed.
asio::awaitable<void> Follower::follow_events(Outcome& outcome) {
  const ClientOptions& options = shared_.options;
  Backoff retry{options.backoff_min, options.events_again};
  for (;;) {
    const TimePoint requested = Clock::now();
    std::string error;
    Duration delay = retry.after(Attempt::denied, rng_);  // `denied` backs off to the maximum
    {
      auto opening = open_events();
      auto stream = co_await std::move(opening);
      if (stream) {
        auto reading = read_events(stream->session, requested);
        error = co_await std::move(reading);
      } else {
        error = stream.error().error;
        if (is_permanent_failure(stream.error().status)) delay = options.events_again;
      }
    }
    co_await leave_if_cancelled();  // cancellation is not a stream failure
    if (streaming_) {
      outcome.error = std::move(error);
      co_return;
    }
    fall_back_to_polling(std::move(error));
    co_await sleep_for(delay);
  }
}

/// Processes events until the stream ends, and returns the reason. Marathon sends the first event
/// immediately, so a late one indicates a buffering proxy, and polling continues.
asio::awaitable<std::string> Follower::read_events(http::HttpSession& session,
                                                   TimePoint requested) {
  SseDecoder decoder;
  std::vector<char> chunk(http::kReadSize);
  for (;;) {
    const auto size = co_await session.read_some(chunk, shared_.options.silence_limit);
    if (!size || *size == 0) {
      const std::string why = size ? "closed by the server" : size.error().message();
      co_return sentence(active_url_, "the event stream ended: " + why);
    }
    decoder.feed({chunk.data(), *size});
    while (const auto event = decoder.next()) {
      if (!streaming_ && Clock::now() - requested <= shared_.options.buffering_limit) {
        streaming_ = true;
        polling_reason_.clear();
        queue_.add_all(Clock::now());  // covers the changes since the last poll
        wake_.cancel();
      }
      on_event(*event);
    }
  }
}

void Follower::on_event(const SseEvent& event) {
  const Hint hint = parse_hint(event);
  shared_.metrics.count_event(hint.type);
  if (hint.all) queue_.add_all(Clock::now());
  bool queued = hint.all;
  for (const std::string& app : hint.apps) {
    if (version_cache_.covers(app, hint)) continue;
    // Most events come in pairs, and the response in progress may already cover this one.
    if (app == current_app_ && deferred_hints_.size() < kMaxDeferredHints) {
      deferred_hints_.push_back(hint);
      continue;
    }
    schedule_refresh(app);
    queued = true;
  }
  if (queued) wake_.cancel();
}

void Follower::fall_back_to_polling(std::string reason) {
  shared_.metrics.count_problem("events", reason + "; polling for apps instead");
  polling_reason_ = std::move(reason);
  wake_.cancel();
}

}  // namespace muster::marathon
