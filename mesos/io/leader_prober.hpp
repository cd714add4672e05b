#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/thread_pool.hpp>

#include "base/io/http/certificates.hpp"
#include "base/io/resolver.hpp"
#include "mesos/core/leader_monitor.hpp"
#include "mesos/io/master_directory.hpp"
#include "mesos/io/observer.hpp"

namespace muster::mesos {

/// Sends the probes that LeaderMonitor schedules, concurrently with a session. Probes carry no
/// credentials, because Mesos serves /redirect without them. Use it only on the control executor.
class LeaderProber {
 public:
  struct Context {
    const ObserverOptions& options;
    boost::asio::thread_pool& workers;
    Resolver& resolver;
    const MasterDirectory& directory;
    /// Receives why the state is probably stale, or an empty string when it no longer is.
    std::function<void(const std::string&)> on_stall;
  };
  /// Why the session must end.
  struct Termination {
    MasterUrl master;
    std::string error;
    std::optional<MasterUrl> successor;  // reported by a listed master
  };

  explicit LeaderProber(Context context);

  /// Call it before each session.
  void reset() { session_.reset(); }
  /// The session sends a request to `url`, at the first of `addresses` that accepts it.
  void record_request(const MasterUrl& url, std::vector<IpAddress> addresses);
  /// See LeaderMonitor.
  void record_data();
  void expect_heartbeats(Duration interval);
  void record_poll_duration(Duration duration);

  /// Sets `termination` and returns when the session must end.
  boost::asio::awaitable<void> run(std::optional<Termination>& termination);

 private:
  struct Server {
    MasterUrl url;
    std::vector<IpAddress> addresses;
  };
  struct Session {
    Server server;
    LeaderMonitor monitor;
  };

  boost::asio::awaitable<void> load_certificates();
  boost::asio::awaitable<ProbeRound> run_round(Session session);
  boost::asio::awaitable<void> probe_listed(MasterUrl url, const Session& session,
                                            std::vector<Probe>& results);
  boost::asio::awaitable<void> probe_and_confirm(Server server, const Session& session,
                                                 Probe& result);
  boost::asio::awaitable<void> probe(Server server, Probe& result);

  Context context_;
  Certificates certificates_;  // separate from the session's, which each request may reload
  bool has_certificates_ = false;
  std::optional<Session> session_;
};

}  // namespace muster::mesos
