#pragma once

// What all nodes know of the connections to backends, put together so that each counts once.

#include <cstddef>
#include <map>
#include <string>
#include <vector>

#include "base/endpoint.hpp"

namespace muster::daemon {

/// Where a task can be reached, and the addresses of its agent.
struct TaskPlace {
  std::vector<Endpoint> endpoints;
  std::vector<IpAddress> agent;
};

struct BackendOwner {
  std::string task;  // its id
  std::vector<IpAddress> agent;
};
using Owners = std::map<Endpoint, BackendOwner>;

class ConnectionSums {
 public:
  explicit ConnectionSums(const Owners& owners);

  /// What the node at `address` says: `10.0.0.1:31000 from here, from elsewhere`, a line each.
  void add(const std::string& address, const std::string& text);

  std::size_t to(const Endpoint&) const;
  /// Those of a node's own programs and containers, as far as that can be told.
  std::size_t from(const std::string& address) const;

 private:
  struct Sum {
    std::vector<IpAddress> agent;
    std::size_t on_its_node = 0;
    std::size_t of_others = 0;
    std::size_t come_in = 0;
    std::string container_on;  // the node whose come_in has its own, too
    std::size_t all() const;
  };
  std::map<Endpoint, Sum> sums_;
  std::map<std::string, std::size_t> from_;
};

}  // namespace muster::daemon
