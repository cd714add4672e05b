#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/ip/tcp.hpp>

#include "base/result.hpp"
#include "dev/apps/app.hpp"

namespace muster::dev {

/// What one health check result means, as Mesos' health checker sees it.
class HealthState {
 public:
  struct Verdict {
    /// An update to send: every failure, but only the first success after something else.
    bool report = false;
    bool healthy = false;
    bool kill = false;
  };

  explicit HealthState(const AppHealthCheck& check) : check_{check} {}

  /// `age_seconds`: since the task started. Failures before the first success are forgiven within
  /// the grace period: nothing is reported.
  Verdict result(bool passed, double age_seconds) noexcept;

 private:
  AppHealthCheck check_;
  std::optional<bool> last_;
  unsigned failures_ = 0;
};

/// `https` takes any certificate, as Marathon does.
enum class Probe : std::uint8_t { connect, http, https };

/// Connects `socket` (non-blocking, taken over; it decides in which network) and, but for
/// `connect`, asks for `path`. Gives the answer's status, 0 if that is none; 200 if nothing is
/// asked and the port accepts. Errors: the connection's; timed_out after `timeout_seconds`.
boost::asio::awaitable<Result<unsigned>> probe(int socket, boost::asio::ip::tcp::endpoint to,
                                               Probe what, std::string path,
                                               double timeout_seconds);

/// As probe() in a task's own network, to 127.0.0.1:`port`: true if the port accepts, or the
/// answer is 200 to 399.
boost::asio::awaitable<bool> probe_port(int socket, std::uint16_t port, Probe what,
                                        std::string path, double timeout_seconds);

/// The status of an answer to HTTP at 127.0.0.1:`port`; 0 if there was none.
boost::asio::awaitable<unsigned> probe_http(int socket, std::uint16_t port, std::string path,
                                            double timeout_seconds);

}  // namespace muster::dev
