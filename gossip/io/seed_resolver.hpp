#pragma once

#include <compare>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/steady_timer.hpp>

#include "base/endpoint.hpp"
#include "base/io/host_cache.hpp"

namespace muster::gossip {

/// Keeps resolving the host names of the seeds. If a seed's address changes while this node is
/// isolated, that is the node's only way back into the cluster.
class SeedResolver {
 public:
  struct HostPort {
    std::string host;
    Port port;
    friend auto operator<=>(const HostPort&, const HostPort&) = default;
  };
  struct Callbacks {
    std::function<void()> on_resolved;  // endpoints() may have changed
    std::function<void(std::string)> on_error;
    std::function<bool()> is_joined;
  };

  /// Parses `HOST:PORT` strings. Returns nothing if one is invalid or there are too many.
  static std::optional<std::vector<HostPort>> parse(const std::vector<std::string>& texts);

  SeedResolver(const boost::asio::any_io_executor& executor, Resolver::Options options,
               std::vector<HostPort> names, Callbacks callbacks);

  boost::asio::awaitable<void> run();
  /// Discards the result of the lookup in progress. The caller must also cancel run().
  void stop() { hosts_.stop(); }
  std::vector<Endpoint> endpoints() const;

 private:
  HostCache hosts_;
  boost::asio::steady_timer timer_;
  std::vector<HostPort> names_;
  Callbacks callbacks_;
};

}  // namespace muster::gossip
