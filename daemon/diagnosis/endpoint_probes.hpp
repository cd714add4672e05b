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
  static constexpr Duration kInterval{500};
  static constexpr std::size_t kMaxTracked = 256;  // running or recent probes; more are skipped

  /// The value is true if network policy may protect the endpoint.
  using Targets = std::map<Endpoint, bool>;

  explicit EndpointProbes(const boost::asio::any_io_executor& control)
      : prober_{std::make_shared<BackendProber>(control)} {}

  /// Uses only probes that start after the call, and so may first wait for kInterval. Returns the
  /// results that are known within `timeout` of their start. A probe that could not run has none.
  boost::asio::awaitable<ProbeResults> run(Targets targets, Duration timeout);

 private:
  struct Probe {
    TimePoint started;
    std::optional<ProbeResult> result = {};
    bool has_finished = false;
  };

  /// Returns the endpoint's latest probe, after starting one if kInterval allows it and none has
  /// started since `requested`. Returns null at kMaxTracked.
  std::shared_ptr<const Probe> latest_probe(const Endpoint& endpoint, bool is_protected,
                                            TimePoint requested);

  std::multimap<Endpoint, std::shared_ptr<Probe>> recent_;  // an endpoint's latest probe is last
  std::shared_ptr<BackendProber> prober_;
};

}  // namespace muster::daemon
