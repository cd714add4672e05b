#pragma once

#include <map>
#include <set>
#include <span>

#include "base/endpoint.hpp"
#include "base/task.hpp"

namespace muster::lb {

/// Returns the endpoints at which TCP clients reach the task from the node with these addresses.
std::set<Endpoint> tcp_endpoints(const Task& task, std::span<const IpAddress> node);

/// Collects the endpoints whose TCP connections a node resets: those of superseded tasks.
class SupersededEndpoints {
 public:
  /// `node` holds the addresses of this node, and must outlive this object.
  explicit SupersededEndpoints(std::span<const IpAddress> node) : node_{node} {}

  /// Call this for every task of the cluster, in any order.
  void add(const Task& task);
  /// Omits the endpoints that another task also uses, such as a successor with the same fixed IP
  /// address or host port.
  std::set<Endpoint> endpoints() const;
  /// Returns the task of one of these endpoints.
  const TaskId& owner(const Endpoint& endpoint) const { return superseded_.at(endpoint); }

 private:
  std::span<const IpAddress> node_;
  std::map<Endpoint, TaskId> superseded_;
  std::set<Endpoint> in_use_;
};

}  // namespace muster::lb
