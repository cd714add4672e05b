#pragma once

// Combines the connection counts of all nodes so that each connection counts once.

#include <cstddef>
#include <map>
#include <string>
#include <vector>

#include "base/endpoint.hpp"

namespace muster::daemon {

struct BackendOwner {
  std::string task;  // its ID
  std::vector<IpAddress> agent_addresses;
};
using BackendOwners = std::map<Endpoint, BackendOwner>;

class ConnectionSums {
 public:
  explicit ConnectionSums(const BackendOwners& owners);

  /// Adds the response of the node at `address`: a line `ENDPOINT OUTGOING INCOMING` for
  /// each backend.
  void add(const std::string& address, const std::string& text);

  std::size_t to(const Endpoint&) const;
  /// Returns the connections from a node's own processes and containers, as far as they can be
  /// attributed.
  std::size_t from(const std::string& address) const;

 private:
  struct Sum {
    std::vector<IpAddress> agent_addresses;
    std::size_t local = 0;
    std::size_t remote = 0;
    std::size_t incoming = 0;
    std::string container_node;  // the node whose own connections are included in `incoming`
    std::size_t total() const;
  };
  std::map<Endpoint, Sum> sums_;
  std::map<std::string, std::size_t> from_;
};

}  // namespace muster::daemon
