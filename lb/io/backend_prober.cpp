#include "lb/io/backend_prober.hpp"

#include <utility>

#include <boost/asio/error.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/steady_timer.hpp>

#include "base/io/to_asio.hpp"
#include "base/result.hpp"

namespace muster::lb {

namespace asio = boost::asio;
using asio::ip::tcp;

namespace {

/// Local errors, such as descriptor exhaustion or a missing route, are not the backend's fault.
ProbeResult result_of(const ErrorCode& error) {
  if (error == asio::error::connection_refused) return ProbeResult::refused;
  if (error == asio::error::host_unreachable) return ProbeResult::unreachable;
  if (error == asio::error::timed_out) return ProbeResult::timed_out;
  return ProbeResult::accepted;
}

}  // namespace

struct BackendProber::Probe {
  Probe(const asio::any_io_executor& control, std::function<void(ProbeResult)> callback)
      : socket{control}, deadline{control, kTimeout}, done{std::move(callback)} {}
  void close() {
    ErrorCode ignored;
    socket.close(ignored);
    deadline.cancel();
  }

  tcp::socket socket;
  asio::steady_timer deadline;
  std::function<void(ProbeResult)> done;
  bool expired = false;
};

void BackendProber::start(const Endpoint& backend, std::function<void(ProbeResult)> done) {
  const auto probe = std::make_shared<Probe>(control_, std::move(done));
  in_flight_.insert(probe);
  probe->deadline.async_wait([probe](const ErrorCode& error) {
    if (error) return;
    probe->expired = true;
    probe->close();
  });
  probe->socket.async_connect(
      to_asio<tcp::endpoint>(backend), [weak = weak_from_this(), probe](const ErrorCode& error) {
        probe->close();
        const auto self = weak.lock();
        if (!self || self->in_flight_.erase(probe) == 0) return;
        probe->done(probe->expired ? ProbeResult::timed_out : result_of(error));
      });
}

void BackendProber::stop() {
  for (const auto& probe : std::exchange(in_flight_, {})) probe->close();
}

}  // namespace muster::lb
