#pragma once

#include <string>

#include "metrics/instruments.hpp"

namespace muster::lb {

/// What is counted of served namespaces, in a registry that outlives it.
struct NamespaceMetrics {
  explicit NamespaceMetrics(prometheus::Registry& registry) : metric_registry{registry} {}

  void set(const char* state, std::size_t count) {
    namespaces.Add({{"state", state}}).Set(static_cast<double>(count));
  }
  void refused(const std::string& reason) { refusals.Add({{"reason", reason}}).Increment(); }

  prometheus::Registry& metric_registry;
  metrics::GaugeFamily& namespaces = metrics::gauge_family(
      metric_registry, "muster_lb_namespaces",
      "Network namespaces found in lb.namespace_folders, by state; the state refused counts files");
  metrics::CounterFamily& refusals = metrics::counter_family(
      metric_registry, "muster_lb_namespace_refusals_total",
      "Namespace files rejected and namespaces that could not be load balanced, by reason");
};

}  // namespace muster::lb
