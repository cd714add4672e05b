#pragma once

#include <cstddef>
#include <map>
#include <string>
#include <utility>

#include "metrics/instruments.hpp"

namespace muster::daemon {

struct OverlayState;

class NetworkMetrics {
 public:
  explicit NetworkMetrics(prometheus::Registry& registry);

  /// `peers` is the number of nodes that the tunnel reaches. `state.overlay` must exist.
  void update(const OverlayState& state, std::size_t peers);

 private:
  prometheus::Gauge& peers_;
  prometheus::Gauge& reduced_paths_;
  prometheus::Counter& repairs_;
  prometheus::Family<prometheus::Gauge>& capacity_;
  prometheus::Family<prometheus::Gauge>& used_;
  std::map<std::string, std::pair<prometheus::Gauge*, prometheus::Gauge*>> by_network_;
};

}  // namespace muster::daemon
