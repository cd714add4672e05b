#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>

#include "base/io/http/url.hpp"
#include "base/io/http/validity.hpp"
#include "base/marathon_news.hpp"
#include "base/time.hpp"

namespace boost::asio {
class thread_pool;  // NOLINT(readability-identifier-naming)
}
namespace prometheus {
class Registry;
}

namespace muster::marathon {

/// Ends each error of a discovered Marathon.
inline constexpr std::string_view kDiscoveryAdvice =
    "; to use its health checks, set marathon.urls";

struct ClientOptions {
  /// Servers of one or more Marathons, in any order. They are grouped by framework ID.
  std::vector<http::Url> urls;
  http::Access access{};
  /// Set if the only URL is this framework's `webui_url`. The client then distrusts the server: it
  /// requires that framework ID, follows no redirect, quotes no response and drops service ports.
  FrameworkId discovered_framework{};
  std::uint64_t seed = 1;  // for jitter

  // Not configurable; tests shorten these durations.
  Duration connect_timeout{5'000};
  Duration response_timeout{30'000};
  Duration silence_limit{30'000};      // of the stream; heartbeats come every 10 s
  Duration first_event{3'000};         // longest wait for it before fetching apps
  Duration poll_interval{2'000};       // without an event stream
  Duration refresh_interval{60'000};   // full refresh; Marathon can drop events
  Duration events_again{60'000};       // until a failed event stream is retried
  Duration pending_interval{5'000};    // polling of apps with pending tasks
  Duration readiness_interval{1'000};  // polling of apps that wait for readiness checks
  Duration store_delay{750};           // until an announced change is read a second time
  Duration buffering_limit{5'000};     // a stream whose first event takes longer is buffered
  Duration outage_after{3'000};        // a shorter interruption is not published
  Duration backoff_min{100};
  Duration backoff_max{3'000};
  Duration denied_min{5'000};  // longer backoff, to avoid account lockouts
  Duration denied_max{60'000};
  Duration discovery_retry{60'000};  // for a discovered server that denies access or has no results
  std::size_t max_response_bytes = std::size_t{256} << 20;
};

/// Reads app definitions and the results of Marathon's own checks, which Mesos does not have.
///
/// The client follows one server per Marathon: it fetches the app list, then the apps that events
/// refer to, or polls if there is no event stream. The other servers are standbys. During an
/// outage, the last results remain in effect.
///
/// Credentials are sent only to configured servers, not to other redirect targets. The client runs
/// on the control executor and parses large responses on `workers`, which must outlive run().
/// Problems are counted by kind and logged once.
class Client {
 public:
  using OnUpdate = std::function<void(const MarathonUpdate&)>;
  /// The node's cluster state, as far as the client needs it.
  struct Cluster {
    /// Returns the results that another watcher or an earlier run published. Called before a
    /// Marathon's first update.
    std::function<std::vector<CheckedTask>(const FrameworkId&)> known_results;
    /// Returns the framework that runs one of these tasks according to Mesos, or an empty ID.
    /// Identifies a Marathon whose /v2/info is not readable.
    std::function<FrameworkId(const std::vector<TaskId>&)> find_framework;
    /// Returns false if Mesos has ended the task.
    std::function<bool(const TaskKey&)> has_task;
    // Only the client of a discovered Marathon calls the following functions.
    /// Returns true while results of this Marathon are in effect.
    std::function<bool(const FrameworkId&)> has_results = {};
    /// Returns true if the leading Mesos master runs on this host.
    std::function<bool()> is_master_local = {};
  };

  Client(boost::asio::any_io_executor control, boost::asio::thread_pool& workers,
         ClientOptions options, prometheus::Registry& registry, OnUpdate on_update,
         Cluster cluster);
  Client(const Client&) = delete;
  Client& operator=(const Client&) = delete;
  ~Client();

  /// Runs until it is canceled, for example by TaskGroup::stop(). Not reentrant.
  boost::asio::awaitable<void> run();

  /// An inactive client, which is the initial state, sends no requests and no updates. Each
  /// activation starts with a snapshot of each Marathon.
  void set_active(bool active);

  /// Polls the last failure and the launch queue entry of these apps until the next call. Returns
  /// the results so far, as one text for each app.
  std::map<std::string, std::string> explain_launches(const std::set<std::string>& apps);
  /// Returns the apps in a deployment that the latest of those polls did not find in the queue.
  const std::set<std::string>& unqueued_apps() const;

  struct Server {
    std::string url;
    FrameworkId framework;  // empty until the server is identified
    std::string version;    // "1.8.222"
    /// "inactive", "connecting", "following", "polling", "standby" (another server of the same
    /// Marathon is followed) or "waiting" (backoff after an error).
    std::string state;
    std::string last_error;  // one sentence, or empty
    bool answers = false;    // the last request succeeded
    TimePoint last_answer{};
    TimePoint last_contact{};   // when the results were last known to be current
    std::uint64_t apps = 0;     // 0 unless this server is followed
    std::uint64_t checked = 0;  // tasks with a result; likewise
  };
  struct Status {
    bool reachable = false;       // the client is active and a server responds
    std::vector<Server> servers;  // in the order of ClientOptions::urls
  };
  const Status& status() const;
  bool is_active() const;
  /// Returns the last validity periods seen, under the keys `client` and `marathon`.
  const std::map<std::string, http::Validity>& certificates() const;

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace muster::marathon
