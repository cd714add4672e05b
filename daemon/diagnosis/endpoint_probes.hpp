#pragma once

#include <cstddef>
#include <map>
#include <memory>
#include <optional>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>

#include "base/io/backend_prober.hpp"
#include "daemon/diagnosis/vip_status.hpp"

namespace muster::daemon {

/// Tests the TCP ports of tasks for a diagnosis. The probes pass network policy, never count as
/// callers, and do not affect load balancing. Control thread only.
class EndpointProbes {
 public:
  static constexpr std::size_t kMaxPerRequest = 32;
  /// An endpoint is probed at most once in this time, however many requests there are.
  static constexpr Duration kMaxAge{500};
  static constexpr std::size_t kMaxTracked = 256;  // further endpoints are skipped

  /// The value is true if network policy may protect the endpoint.
  using Targets = std::map<Endpoint, bool>;

  explicit EndpointProbes(const boost::asio::any_io_executor& control)
      : prober_{std::make_shared<BackendProber>(control)} {}

  /// Returns the results that are known within `timeout`. A probe that could not run has none.
  boost::asio::awaitable<ProbeResults> run(Targets targets, Duration timeout);

 private:
  struct Probe {
    std::optional<ProbeResult> result;
    std::optional<TimePoint> finished;  // empty while it runs
  };

  std::map<Endpoint, std::shared_ptr<Probe>> recent_;
  std::shared_ptr<BackendProber> prober_;
};

}  // namespace muster::daemon
