#pragma once

#include <functional>
#include <string>
#include <vector>

#include <boost/asio/awaitable.hpp>

#include "base/io/http/ask.hpp"
#include "base/io/resolver.hpp"
#include "base/result.hpp"
#include "cluster/core/subnets.hpp"
#include "daemon/runtime.hpp"
#include "network/core/dcos_overlay.hpp"

namespace muster::daemon {

/// Implements `network.adopt`: imports the subnet allocations of DC/OS's overlay from its master.
/// Only the node that allocates subnets polls the master. Control thread only.
class NetworkAdoption {
 public:
  /// Sets `error` to the reason while the import fails or is incomplete.
  NetworkAdoption(Runtime& runtime, std::string& error);

  /// Runs until canceled. Calls `on_change` after passing allocations to `subnets`.
  boost::asio::awaitable<void> run(cluster::Subnets& subnets, std::function<void()> on_change);

 private:
  using Allocations = std::vector<network::OverlaySubnet>;
  boost::asio::awaitable<Result<Allocations, std::string>> fetch_allocations(std::string url);
  cluster::SubnetMap valid_allocations(const Allocations& allocations);

  const Config& config_;
  Resolver resolver_;
  http::AskMetrics metrics_;
  http::Asker asker_;
  std::string& error_;
};

}  // namespace muster::daemon
