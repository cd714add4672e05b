#pragma once

#include <string>

#include "metrics/instruments.hpp"

namespace muster::lb {

/// What the load balancer counts, in a registry that outlives it.
struct BalancerMetrics {
  explicit BalancerMetrics(prometheus::Registry& registry) : metric_registry{registry} {}

  void error(const std::string& kind, double count = 1) {
    errors.Add({{"kind", kind}}).Increment(count);
  }

  prometheus::Registry& metric_registry;
  prometheus::Gauge& vips =
      metrics::gauge(metric_registry, "muster_lb_vips", "VIPs programmed in the kernel");
  prometheus::Gauge& backends = metrics::gauge(
      metric_registry, "muster_lb_backends", "Backends programmed in the kernel, across all VIPs");
  prometheus::Gauge& quarantined =
      metrics::gauge(metric_registry, "muster_lb_quarantined_vips",
                     "VIPs quarantined because the kernel rejected them");
  prometheus::Gauge& healthy =
      metrics::gauge(metric_registry, "muster_lb_healthy",
                     "1 if the kernel state is known to match the desired state");
  prometheus::Histogram& programming =
      metrics::histogram(metric_registry, "muster_lb_programming_seconds",
                         "Time to apply a change to the kernel, in seconds",
                         {0.0001, 0.0003, 0.001, 0.003, 0.01, 0.03, 0.1, 0.3, 1});
  prometheus::Counter& changes = metrics::counter(
      metric_registry, "muster_lb_applied_changes_total", "VIP updates applied to the kernel");
  metrics::CounterFamily& errors =
      metrics::counter_family(metric_registry, "muster_lb_errors_total",
                              "Kernel errors and invalid load balancer input, by kind");
  prometheus::Counter& reconciles =
      metrics::counter(metric_registry, "muster_lb_reconciles_total",
                       "Reconciliations of the expected state with the kernel state");
  prometheus::Counter& repairs = metrics::counter(
      metric_registry, "muster_lb_reconcile_repairs_total",
      "VIPs and routes that reconciliation found to differ from the expected state");
  prometheus::Counter& foreign =
      metrics::counter(metric_registry, "muster_lb_foreign_changes_total",
                       "Changes to muster's kernel state made by other processes");
  prometheus::Counter& flushed = metrics::counter(
      metric_registry, "muster_lb_udp_flows_flushed_total", "Stale UDP flows flushed");
  prometheus::Counter& clients = metrics::counter(
      metric_registry, "muster_lb_affinity_clients_moved_total",
      "Session affinity entries removed because their backend no longer receives connections");
  prometheus::Counter& unanswered =
      metrics::counter(metric_registry, "muster_lb_unanswered_connections_total",
                       "Connection attempts to which a backend did not respond within one second");
  prometheus::Counter& ejections = metrics::counter(metric_registry, "muster_lb_ejections_total",
                                                    "Backend ejections by outlier detection");
  prometheus::Gauge& ejected = metrics::gauge(metric_registry, "muster_lb_ejected_backends",
                                              "Backends currently ejected by outlier detection");
  prometheus::Gauge& starting = metrics::gauge(
      metric_registry, "muster_lb_starting_backends",
      "Backends in slow start that do not yet receive their full share of connections");
  prometheus::Gauge& accepting =
      metrics::gauge(metric_registry, "muster_lb_forward_chains_accepting",
                     "Firewall chains in which muster's rules accept forwarded VIP traffic");
  prometheus::Gauge& dropping = metrics::gauge(metric_registry, "muster_lb_forward_chains_dropping",
                                               "Firewall chains that drop forwarded packets by "
                                               "default and have no accept rules from muster");
};

}  // namespace muster::lb
