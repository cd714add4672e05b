#pragma once

#include <cstddef>
#include <map>
#include <memory>
#include <set>
#include <string>

#include "base/cluster_delta.hpp"

namespace muster::edge {

/// The DNS names of the edge nodes: `edge.mesos`, and marathon-lb's `marathon-lb.marathon.mesos`. A
/// framework or app with the same name takes precedence.
class DnsNames {
 public:
  /// Tracks the frameworks and apps that have the same names.
  void apply(const ClusterDelta& delta);
  /// Returns the DNS changes for this set of live edge nodes. Each name is published as a framework
  /// that has only addresses.
  ClusterDelta update(const std::set<IpAddress>& edges);

 private:
  std::map<std::string, std::size_t> conflicts_;  // number of other owners of each name
  std::map<std::string, std::shared_ptr<const Framework>> published_;
};

}  // namespace muster::edge
