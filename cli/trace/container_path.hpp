#pragma once

#include <set>
#include <string>

#include <boost/json/value.hpp>

#include "base/endpoint.hpp"
#include "cli/commands.hpp"
#include "cli/trace/trace_report.hpp"

namespace muster::cli {

/// How packets get from this node to containers in muster's networks, for `muster trace`.
class ContainerWays {
 public:
  /// `networks`: what /v1/networks answers; anything else: there are none.
  /// (Braces would make a list of it.)
  explicit ContainerWays(boost::json::value networks) : networks_(std::move(networks)) {}

  /// Whether the address is of one of the networks.
  bool has(const IpAddress& address) const { return network_of(address) != nullptr; }
  /// Says who has it and whether the tunnel leads there; each node's tunnel once.
  void trace(const IpAddress& address, Steps& steps);

 private:
  const boost::json::value* network_of(const IpAddress& address) const;
  void trace_tunnel(const boost::json::value& node, const std::string& at, Steps& steps);

  boost::json::value networks_;
  std::set<std::string> traced_;  // nodes
};

/// `9.0.2.5:80`, `9.0.2.5` or `[fd01:b::2]:80` of a container: its way, and whether it answers.
int trace_container(ContainerWays& ways, const std::string& what, Steps& steps);

}  // namespace muster::cli
