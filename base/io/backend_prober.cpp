#include "base/io/backend_prober.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <utility>

#include <boost/asio/error.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ip/unicast.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/this_coro.hpp>

#include "base/io/to_asio.hpp"
#include "base/io/token.hpp"
#include "base/policy_labels.hpp"
#include "base/result.hpp"

namespace muster {

namespace asio = boost::asio;
using asio::ip::tcp;

namespace {

/// Local errors, such as descriptor exhaustion, are not the backend's fault.
ProbeResult result_of(const ErrorCode& error, bool requires_route) {
  // The last two are the errors of a `prohibit` and a `blackhole` route.
  const bool lacks_route = error == asio::error::network_unreachable ||
                           error == asio::error::access_denied ||
                           error == asio::error::invalid_argument;
  if (lacks_route && requires_route) return ProbeResult::unreachable;
  if (error == asio::error::connection_refused) return ProbeResult::refused;
  if (error == asio::error::host_unreachable) return ProbeResult::unreachable;
  if (error == asio::error::timed_out) return ProbeResult::timed_out;
  return ProbeResult::accepted;
}

/// Opens the socket with the source port and TTL that network policy allows.
ErrorCode open_for_policy(tcp::socket& socket, Family family, unsigned& next_port) {
  constexpr unsigned kPorts = kLastProbePort - kFirstProbePort + 1;
  const tcp protocol = family == Family::v4 ? tcp::v4() : tcp::v6();
  ErrorCode error;
  socket.open(protocol, error);
  if (!error) socket.set_option(asio::ip::unicast::hops{kProbeTtl}, error);
  if (!error) socket.set_option(tcp::socket::reuse_address{true}, error);
  // Closing with a reset keeps the few ports out of TIME_WAIT.
  if (!error) socket.set_option(tcp::socket::linger{true, 0}, error);
  if (error) return error;
  for (unsigned i = 0; i < kPorts; ++i) {
    const auto port = static_cast<std::uint16_t>(kFirstProbePort + next_port++ % kPorts);
    socket.bind({protocol, port}, error);
    if (error != asio::error::address_in_use) break;
  }
  return error;
}

}  // namespace

std::optional<ProbeResult> diagnose_probe(const ErrorCode& error) {
  // Routes, firewalls and the kinds of ICMP errors cause these.
  constexpr std::array kPathErrors{ENETUNREACH, EHOSTUNREACH, ENETDOWN, EHOSTDOWN, ENONET, EPROTO,
                                   ENOPROTOOPT, EOPNOTSUPP,   EACCES,   EPERM,     EINVAL};
  // A server can reset a connection before the client has seen that it was established.
  if (!error || error == asio::error::connection_reset || error == asio::error::broken_pipe) {
    return ProbeResult::accepted;
  }
  if (error == asio::error::connection_refused) return ProbeResult::refused;
  if (error == asio::error::timed_out) return ProbeResult::timed_out;
  if (std::ranges::count(kPathErrors, error.value()) > 0) return ProbeResult::unreachable;
  return std::nullopt;
}

struct BackendProber::Probe {
  Probe(const asio::any_io_executor& control, Duration timeout,
        std::function<void(const ErrorCode&)> callback)
      : socket{control}, deadline{control, timeout}, done{std::move(callback)} {}
  void close() {
    ErrorCode ignored;
    socket.close(ignored);
    deadline.cancel();
  }

  tcp::socket socket;
  asio::steady_timer deadline;
  std::function<void(const ErrorCode&)> done;
  bool expired = false;
};

void BackendProber::start(const Endpoint& backend, bool is_protected,
                          std::function<void(ProbeResult)> done) {
  connect(backend, is_protected,
          [requires_route = options_.requires_route, done = std::move(done)](
              const ErrorCode& error) { done(result_of(error, requires_route)); });
}

void BackendProber::connect(const Endpoint& backend, bool is_protected,
                            std::function<void(const ErrorCode&)> done) {
  const auto probe = std::make_shared<Probe>(control_, options_.timeout, std::move(done));
  in_flight_.insert(probe);
  ErrorCode not_opened;
  if (is_protected) {
    not_opened = open_for_policy(probe->socket, backend.address.family(), next_port_);
  }
  if (not_opened) {
    // A source port that requires a capability must not look like a `prohibit` route.
    if (diagnose_probe(not_opened))
      not_opened = make_error_code(boost::system::errc::address_not_available);
    // Policy might deny an ordinary probe, which would eject a healthy backend.
    asio::post(control_, [weak = weak_from_this(), probe, not_opened] {
      const auto self = weak.lock();
      if (self && self->in_flight_.erase(probe) > 0) probe->done(not_opened);
    });
    return;
  }
  if (options_.is_uncounted && !is_protected) {
    ErrorCode ignored;  // connecting reports it again
    probe->socket.open(to_asio<tcp::endpoint>(backend).protocol(), ignored);
    probe->socket.set_option(asio::ip::unicast::hops{kProbeTtl}, ignored);
  }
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
        probe->done(probe->expired ? ErrorCode{asio::error::timed_out} : error);
      });
}

void BackendProber::stop() {
  for (const auto& probe : std::exchange(in_flight_, {})) probe->close();
}

asio::awaitable<std::map<Endpoint, ProbeResult>> probe_endpoints(std::set<Endpoint> endpoints,
                                                                 Duration timeout) {
  const auto executor = co_await asio::this_coro::executor;
  std::map<Endpoint, ProbeResult> results;
  asio::steady_timer finished{executor, TimePoint::max()};
  // If the coroutine is canceled, the prober's destructor ends the probes.
  const auto prober = std::make_shared<BackendProber>(
      executor,
      BackendProber::Options{.timeout = timeout, .requires_route = true, .is_uncounted = true});
  for (const Endpoint& endpoint : endpoints) {
    prober->start(endpoint, false, [&, endpoint](ProbeResult result) {
      results.emplace(endpoint, result);
      if (results.size() == endpoints.size()) finished.cancel();
    });
  }
  while (results.size() < endpoints.size()) co_await finished.async_wait(kToken);
  co_return results;
}

}  // namespace muster
