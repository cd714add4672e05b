#pragma once

// Private to client.cpp and follower.cpp.

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/thread_pool.hpp>

#include "base/backoff.hpp"
#include "base/io/http/ask.hpp"
#include "base/io/resolver.hpp"
#include "base/rng.hpp"
#include "marathon/core/health_tracker.hpp"
#include "marathon/core/hints.hpp"
#include "marathon/core/refresh_queue.hpp"
#include "marathon/io/client.hpp"
#include "marathon/io/client_metrics.hpp"

namespace muster::marathon {

/// The state of one Marathon framework, shared by its servers.
struct Marathon {
  Marathon(const boost::asio::any_io_executor& executor, FrameworkId framework,
           std::vector<CheckedTask> known)
      : tracker{std::move(framework), std::move(known)},
        released{executor, boost::asio::steady_timer::time_point::max()} {}

  HealthTracker tracker;
  bool followed = false;               // a follower has claimed it
  boost::asio::steady_timer released;  // canceled when the claim ends
  TimePoint last_contact{};            // time of the last successful response
  MarathonConnection connection;       // as last published
  std::string last_logged;             // prevents repeated log lines
};

/// State shared by all followers.
struct Shared {
  boost::asio::any_io_executor control;
  boost::asio::thread_pool& workers;
  const ClientOptions& options;
  ClientMetrics metrics;
  Resolver resolver;
  Client::OnUpdate on_update;
  Client::Cluster cluster;
  Client::Status status{};
  bool active = false;
  std::map<FrameworkId, std::unique_ptr<Marathon>> marathons{};
  struct Launch {
    std::string last_failure;
    std::string wait;
  };
  std::map<std::string, Launch> launches{};  // see Client::explain_launches()
  std::set<std::string> unqueued_apps{};

  Marathon& marathon_of(const FrameworkId& framework);
  void publish(const MarathonUpdate& update) const;
  void publish_connection(const FrameworkId& framework, MarathonConnection connection);
  /// Reports unreachable Marathons.
  void handle_outages();
  /// Recomputes the overall status and gauges from the servers' states.
  void update_status();
};

/// Connects to one server and follows its Marathon, unless another follower already does.
class Follower {
 public:
  Follower(Shared& shared, std::size_t index);

  boost::asio::awaitable<void> run();

 private:
  /// The result of one request.
  struct Response {
    unsigned status = 0;  // 0 if there was no response
    std::string body{};
    std::string error{};  // empty after a complete 200 response
  };
  struct Outcome {
    std::string error{};  // empty if the session ended normally
    Attempt attempt = Attempt::unavailable;
  };

  boost::asio::awaitable<Outcome> run_session();
  boost::asio::awaitable<Outcome> identify();
  boost::asio::awaitable<Outcome> identify_by_tasks();
  boost::asio::awaitable<Outcome> follow(Marathon& marathon);
  boost::asio::awaitable<Result<http::Asker::Answer, Response>> open_events();
  boost::asio::awaitable<void> follow_events(Outcome& outcome);
  boost::asio::awaitable<std::string> read_events(http::HttpSession& session, TimePoint requested);
  void fall_back_to_polling(std::string reason);
  void on_event(const SseEvent& event);
  void note_deployment_event(const Hint& hint);
  boost::asio::awaitable<void> refresh_apps(Marathon& marathon, Outcome& outcome);
  boost::asio::awaitable<Response> fetch_apps(Marathon& marathon, std::string app);
  boost::asio::awaitable<void> fetch_launch_queue(const HealthTracker& tracker);
  boost::asio::awaitable<Response> get(std::string target);
  boost::asio::awaitable<Result<http::Asker::Answer, std::string>> send(http::Asker& asker,
                                                                        http::Url url,
                                                                        http::HttpRequest request);
  boost::asio::awaitable<std::string> describe_refusal(http::HttpSession& session, unsigned status);
  boost::asio::awaitable<void> wait_until(TimePoint time);

  void schedule_refresh(const std::string& app);
  TimePoint schedule_polls(Marathon& marathon, TimePoint now);
  Duration handle_failure(const Outcome& outcome);
  bool is_discovered() const { return !shared_.options.discovered_framework.empty(); }
  bool is_configured(const http::Url& url) const;
  Response error_response(const http::Url& url, unsigned status, std::string what,
                          const std::string& path) const;
  void record_response();
  void record_success(Marathon& marathon);
  Client::Server& server() { return shared_.status.servers[index_]; }

  Shared& shared_;
  const std::size_t index_;
  const http::Url url_;
  http::Asker asker_;         // not shared, because each request reloads its certificates
  http::Asker events_asker_;  // separate for the same reason: it runs concurrently
  http::Url active_url_;      // the leader if it is configured, otherwise url_
  std::map<std::string, std::vector<IpAddress>> addresses_;  // DNS cache of one session
  Rng rng_;
  Backoff backoff_;
  Backoff denied_;
  RefreshQueue queue_;
  boost::asio::steady_timer wake_;  // canceled when a request is queued
  /// Marathon announces a deployment before it stores the definitions. These apps are read again
  /// once it has, and at `reread_at_` in case that event is missing. An empty ID means all apps.
  std::set<std::string> announced_apps_;
  std::optional<TimePoint> reread_at_;
  /// Passed to the tracker between responses, because a worker may be using it.
  std::vector<std::pair<std::string, DeploymentOutcomes::Outcome>> ended_deployments_;
  TimePoint next_pending_poll_{};
  TimePoint next_readiness_poll_{};
  TimePoint next_launch_poll_{};
  bool streaming_ = false;        // the event stream works, so polling is unnecessary
  std::string polling_reason_;    // why the event stream is unusable, if that is known
  bool resumes_polling_ = false;  // the previous session ended only to retry the event stream
  bool interrupted_ = true;       // the leader may have changed since the last app list
};

}  // namespace muster::marathon
