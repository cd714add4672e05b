#pragma once

#include <string>

#include <prometheus/counter.h>
#include <prometheus/gauge.h>
#include <prometheus/registry.h>

namespace muster::lb {

/// What is counted of served namespaces, in a registry that outlives it.
struct NamespaceMetrics {
  explicit NamespaceMetrics(prometheus::Registry& registry)
      : namespaces{prometheus::BuildGauge()
                       .Name("muster_lb_namespaces")
                       .Help("Network namespaces found in lb.namespace_folders, by state; the "
                             "state refused counts files")
                       .Register(registry)},
        refusals{prometheus::BuildCounter()
                     .Name("muster_lb_namespace_refusals_total")
                     .Help("Namespace files rejected and namespaces that could not be load "
                           "balanced, by reason")
                     .Register(registry)} {}

  void set(const char* state, std::size_t count) {
    namespaces.Add({{"state", state}}).Set(static_cast<double>(count));
  }
  void refused(const std::string& reason) { refusals.Add({{"reason", reason}}).Increment(); }

  prometheus::Family<prometheus::Gauge>& namespaces;
  prometheus::Family<prometheus::Counter>& refusals;
};

}  // namespace muster::lb
