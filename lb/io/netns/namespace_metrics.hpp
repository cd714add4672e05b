#pragma once

#include <string>

#include "metrics/instruments.hpp"

namespace muster::lb {

/// What is counted of served namespaces, in a registry that outlives it.
struct NamespaceMetrics {
  explicit NamespaceMetrics(prometheus::Registry& registry)
      : namespaces{metrics::gauge_family(
            registry, "muster_lb_namespaces",
            "Network namespaces found in lb.namespace_folders, by state; the "
            "state refused counts files")},
        refusals{metrics::counter_family(
            registry, "muster_lb_namespace_refusals_total",
            "Namespace files rejected and namespaces that could not be load "
            "balanced, by reason")} {}

  void set(const char* state, std::size_t count) {
    namespaces.Add({{"state", state}}).Set(static_cast<double>(count));
  }
  void refused(const std::string& reason) { refusals.Add({{"reason", reason}}).Increment(); }

  prometheus::Family<prometheus::Gauge>& namespaces;
  prometheus::Family<prometheus::Counter>& refusals;
};

}  // namespace muster::lb
