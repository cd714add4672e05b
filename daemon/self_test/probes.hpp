#pragma once

#include <string>
#include <utility>

#include "base/endpoint.hpp"
#include "base/io/unique_fd.hpp"
#include "base/result.hpp"
#include "daemon/self_test/results.hpp"
#include "dns/core/loop_probe.hpp"

/// The checks that use real sockets. They block for up to two seconds.
namespace muster::daemon::self_test {

/// The backend of a reserved VIP: a socket on the node's address that accepts packets only from the
/// node itself.
class ProbeBackend {
 public:
  static Result<ProbeBackend> open(const IpAddress& address, Protocol protocol);

  const Endpoint& endpoint() const noexcept { return endpoint_; }
  /// Sends a nonce to `target`, receives it on this backend, and echoes it to the client.
  Result<void> echo_through(const Endpoint& target) const;

 private:
  ProbeBackend(UniqueFd socket, Endpoint endpoint, Protocol protocol)
      : socket_{std::move(socket)}, endpoint_{endpoint}, protocol_{protocol} {}

  UniqueFd socket_;
  Endpoint endpoint_;
  Protocol protocol_;
};

/// Returns true for a shortage of descriptors, memory or ports, which says nothing about the path.
bool is_shortage(const ErrorCode& error);

/// Sends a query that only this daemon can answer. `zone` is a domain name in text form.
Result<void> query_probe(const dns::LoopProbe& probe, const Endpoint& server,
                         const std::string& zone);

}  // namespace muster::daemon::self_test
