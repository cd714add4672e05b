#pragma once

#include <optional>
#include <string>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/thread_pool.hpp>

#include "base/io/http/ask.hpp"
#include "mesos/io/observer.hpp"

namespace muster::mesos {

/// Tests whether a new TLS connection to the master would work. An open subscription outlives a
/// failed certificate rotation, which would otherwise show only at the next failover. Use it only
/// on the control executor.
class CertificateCheck {
 public:
  /// The references must outlive this object. `result` receives the outcome of each run.
  CertificateCheck(boost::asio::any_io_executor control, boost::asio::thread_pool& workers,
                   const ObserverOptions& options, AskMetrics& metrics,
                   Observer::CertificateStatus& result);

  /// Records the master that has responded to a request. Only a TLS master is checked.
  void set_master(const HttpSession& session, const Certificates& accepted);
  /// Sends one request without credentials. Runs must not overlap.
  boost::asio::awaitable<void> run();

 private:
  struct Server {
    MasterUrl url;
    IpAddress address;
  };

  void report(const Failure& failure);

  const ObserverOptions& options_;
  AskMetrics& metrics_;
  Observer::CertificateStatus& result_;
  Asker asker_;  // separate from the session's, which each request may reload
  std::optional<Server> master_;
  std::optional<TimePoint> failing_since_;
  Certificates::Times accepted_version_;  // of the files with which the master last responded
  bool closes_any_check_ = false;         // also with those files
};

}  // namespace muster::mesos
