#include "daemon/lb/client_waker.hpp"

#include <algorithm>
#include <iterator>
#include <map>
#include <random>
#include <utility>

#include <boost/asio/post.hpp>

#include "base/io/either.hpp"
#include "base/io/kernel_features.hpp"
#include "base/io/token.hpp"
#include "base/io/worker.hpp"
#include "daemon/config.hpp"

namespace muster::daemon {
namespace {

/// Linux 5.10 responds to only 500 to 1,500 such SYNs per second (tcp_challenge_ack_limit).
constexpr std::size_t kWakeBatchSize = 40;
constexpr Duration kWakeBatchPause{100};
/// A socket responds to one such segment per 500 ms (tcp_invalid_ratelimit).
constexpr Duration kWakeRepeatDelay{800};
constexpr std::size_t kMaxQueuedWakes = 100'000;  // in each queue; four minutes of SYNs
constexpr unsigned kKeepaliveAttempts = 3;
/// For all servers together, although each gets at least one. Sending them takes half a second.
constexpr std::size_t kKeepaliveSampleSize = 200;

/// The sample is random, because conntrack also lists connections whose client no longer exists.
std::vector<lb::TcpConnection> sample_per_server(const lb::TcpConnections& connections) {
  std::map<Endpoint, std::vector<lb::TcpConnection>> by_server;
  for (const lb::TcpConnection& one : connections) by_server[one.server].push_back(one);
  std::minstd_rand random{static_cast<unsigned>(Clock::now().time_since_epoch().count())};
  std::vector<lb::TcpConnection> sample;
  for (const auto& [server, all] : by_server) {
    const std::size_t share = std::max<std::size_t>(1, kKeepaliveSampleSize / by_server.size());
    std::sample(all.begin(), all.end(), std::back_inserter(sample), share, random);
  }
  return sample;
}

}  // namespace

void ClientWaker::wake(const lb::TcpConnections& connections, lb::Wake wake) {
  for (const lb::TcpConnection& one : connections) {
    enqueue(wake == lb::Wake::reset ? resets_ : keepalives_, {one, wake});
  }
}

boost::asio::awaitable<lb::KeepaliveResults> ClientWaker::check(lb::TcpConnections connections) {
  is_checking_ = true;
  for (unsigned attempt = 0; attempt < kKeepaliveAttempts; ++attempt) {
    for (const auto& one : sample_per_server(connections)) {
      enqueue(samples_, {one, lb::Wake::keepalive});
    }
    while (!samples_.empty() || is_sending_samples_) co_await sleep_for(kWakeBatchPause);
    co_await sleep_for(kWakeRepeatDelay);
  }
  auto reading = on_worker<Result<lb::KeepaliveResults>>(
      runtime_.conntrack, [&connections] { return lb::read_keepalive_results(connections); });
  const auto results = co_await std::move(reading);
  is_checking_ = false;
  // The read fails if run() could not install the table, or a firewall reload has removed it.
  if (!results) co_return lb::KeepaliveResults{};
  co_return *results;
}

void ClientWaker::enqueue(Queue& queue, const lb::WakeRequest& request, Duration delay) {
  if (queue.size() == kMaxQueuedWakes) {
    return reporter_.report_error(
        "cannot notify all clients of ended tasks: over 100,000 connections are queued; enable TCP "
        "keepalives in the clients");
  }
  queue.push_back({request, Clock::now() + delay});
  timer_.cancel();
}

std::vector<lb::WakeRequest> ClientWaker::take_batch() {
  const TimePoint now = Clock::now();
  std::vector<lb::WakeRequest> batch;
  for (Queue* queue : {&samples_, &resets_, &keepalives_, &repeats_}) {
    if (!runtime_.config.lb.reset_dead_connections) queue->clear();
    while (!queue->empty() && queue->front().due <= now && batch.size() < kWakeBatchSize) {
      batch.push_back(queue->front().request);
      queue->pop_front();
      if (queue == &resets_ || queue == &keepalives_) {
        enqueue(repeats_, batch.back(), kWakeRepeatDelay);
      }
    }
  }
  return batch;
}

bool ClientWaker::is_idle() const {
  return !is_checking_ && resets_.empty() && keepalives_.empty() && repeats_.empty();
}

boost::asio::awaitable<void> ClientWaker::run() {
  may_have_table_ = true;  // from a run that crashed
  for (;;) {
    co_await leave_if_cancelled();
    if (is_idle()) {
      stop();
      timer_.expires_at(TimePoint::max());  // until enqueue()
      co_await timer_.async_wait(kToken);
      continue;
    }
    is_sending_samples_ = !samples_.empty();
    if (const std::vector<lb::WakeRequest> batch = take_batch(); !batch.empty()) {
      may_have_table_ = true;
      auto sending = on_worker<lb::WakeFailures>(runtime_.conntrack,
                                                 [&batch] { return lb::send_wakes(batch); });
      const lb::WakeFailures failures = co_await std::move(sending);
      if (failures.count > 0) {
        const std::string cause =
            are_header_changes_forbidden()
                ? kHeaderChangesForbidden
                : "this requires nf_tables, CAP_NET_ADMIN and CAP_NET_BIND_SERVICE";
        reporter_.report_error(
            "cannot notify the clients of ended tasks: " + failures.error.message() + "; " + cause,
            failures.count);
      }
    }
    is_sending_samples_ = false;
    co_await sleep_for(kWakeBatchPause);
  }
}

void ClientWaker::stop() {
  if (!std::exchange(may_have_table_, false)) return;
  boost::asio::post(runtime_.conntrack, [] { lb::remove_wake_table(); });
}

}  // namespace muster::daemon
