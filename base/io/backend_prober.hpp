#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>

#include "base/endpoint.hpp"
#include "base/probe_schedule.hpp"
#include "base/result.hpp"
#include "base/time.hpp"

namespace muster {

/// Probes backends with TCP connections that send no data. Control thread only.
class BackendProber : public std::enable_shared_from_this<BackendProber> {
 public:
  /// The kernel needs 3 s to report that a host on the local subnet is unreachable.
  static constexpr Duration kTimeout{4000};

  struct Options {
    Duration timeout;
    bool requires_route;        // a backend without a route on this node is unreachable
    bool is_uncounted = false;  // network policy may refuse the probes, but reports no caller
  };

  explicit BackendProber(boost::asio::any_io_executor control,
                         Options options = {kTimeout, false, false})
      : control_{std::move(control)}, options_{options} {}
  BackendProber(const BackendProber&) = delete;
  BackendProber& operator=(const BackendProber&) = delete;
  ~BackendProber() { stop(); }

  /// Calls `done` once, asynchronously, unless stop() is called first. If the backend
  /// `is_protected`, the probe identifies itself to network policy.
  void start(const Endpoint& backend, bool is_protected, std::function<void(ProbeResult)> done);
  /// Like start(), but passes the connection's error on, for diagnose_probe().
  void connect(const Endpoint& backend, bool is_protected,
               std::function<void(const ErrorCode&)> done);
  void stop();

 private:
  struct Probe;

  boost::asio::any_io_executor control_;
  Options options_;
  std::set<std::shared_ptr<Probe>> in_flight_;
  unsigned next_port_ = 0;  // counts the source ports used for protected backends
};

/// Returns the result to show to a user, or nothing if this host could not run the probe. In
/// contrast, start() reports `accepted` for every error that must not eject a backend.
std::optional<ProbeResult> diagnose_probe(const ErrorCode& error);

/// Probes the endpoints concurrently, and returns a result for each. Network policy may refuse
/// these probes, and an endpoint without a route is unreachable.
boost::asio::awaitable<std::map<Endpoint, ProbeResult>> probe_endpoints(
    std::set<Endpoint> endpoints, Duration timeout);

}  // namespace muster
