#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>

#include "base/io/http/url.hpp"
#include "base/marathon_news.hpp"
#include "base/time.hpp"

namespace boost::asio {
class thread_pool;  // NOLINT(readability-identifier-naming)
}
namespace prometheus {
class Registry;
}

namespace muster::marathon {

struct ClientOptions {
  /// Of one Marathon or of several, in any order: each says itself whose it is.
  std::vector<http::Url> urls;
  http::Access access{};
  std::uint64_t seed = 1;  // for jitter

  // Rarely anybody's business; tests shorten them.
  Duration connect_timeout{5'000};
  Duration response_timeout{30'000};
  Duration silence_limit{30'000};     // of an event stream; its heartbeat comes every 10 s
  Duration first_event{3'000};        // all is read then at the latest, be the stream heard or not
  Duration poll_interval{2'000};      // where there is no stream
  Duration refresh_interval{60'000};  // of reading all again: Marathon loses events without notice
  Duration events_again{60'000};      // a server that had no stream is asked for it
  Duration pending_interval{5'000};   // of reading those again that have instances waiting
  Duration let_in{30'000};            // what waits for its check, once no server answers
  Duration backoff_min{100};
  Duration backoff_max{3'000};
  Duration denied_min{5'000};  // where credentials are refused, somebody may count
  Duration denied_max{60'000};
  std::size_t max_response_bytes = std::size_t{256} << 20;
};

/// Asks Marathons what their own health checks say, and what apps declare that Mesos does not know.
///
/// Of each Marathon one server is followed: all its apps are read, then its events say which app to
/// read again; where it has no event stream, all are read again and again. The others are asked
/// once who they are, and again when that one fails. While none answers nothing is said: what was
/// said stays.
///
/// Credentials go to the servers in the list alone, not to a leader that they redirect to and that
/// is not among them. All on the control executor, but for the parsing of large answers, which runs
/// on `workers`; those must outlive the run() that uses them. Problems are counted by kind and
/// logged once.
class Client {
 public:
  using OnNews = std::function<void(const MarathonNews&)>;
  /// What is known of a Marathon's tasks, from another node or an earlier run. Asked before its
  /// first news.
  using Known = std::function<std::vector<CheckedTask>(const FrameworkId&)>;

  Client(boost::asio::any_io_executor control, boost::asio::thread_pool& workers,
         ClientOptions options, prometheus::Registry& registry, OnNews on_news, Known known);
  Client(const Client&) = delete;
  Client& operator=(const Client&) = delete;
  ~Client();

  /// Runs until cancelled (terminal cancellation, e.g. TaskGroup::stop()). Once at a time.
  boost::asio::awaitable<void> run();

  /// At first it is not active: then it asks nobody anything, and says nothing. Each time it
  /// becomes active it begins anew, with a snapshot of each Marathon.
  void set_active(bool active);

  struct Server {
    std::string url;
    FrameworkId framework;  // of its Marathon, as it told last; empty: not yet
    std::string version;    // "1.8.222"
    /// "inactive", "connecting", "following", "polling", "standby" (another server of the same
    /// Marathon is followed) or "waiting" (to ask again, after an error).
    std::string state;
    std::string last_error;  // one sentence; empty while all is well
    bool answers = false;    // or did when it was asked last
    TimePoint last_answer{};
    std::uint64_t apps = 0;     // of the one that is followed
    std::uint64_t checked = 0;  // its tasks that have a verdict
  };
  struct Status {
    bool reaches = false;         // it is active, and a server answers
    std::vector<Server> servers;  // one for each URL, in their order
  };
  const Status& status() const;

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace muster::marathon
