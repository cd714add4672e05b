#pragma once

#include <string>

#include "metrics/instruments.hpp"

namespace muster::lb {

/// What the load balancer counts, in a registry that outlives it.
struct BalancerMetrics {
  explicit BalancerMetrics(prometheus::Registry& registry)
      : vips{metrics::gauge(registry, "muster_lb_vips", "VIPs programmed in the kernel")},
        backends{metrics::gauge(registry, "muster_lb_backends",
                                "Backends programmed in the kernel, across all VIPs")},
        quarantined{metrics::gauge(registry, "muster_lb_quarantined_vips",
                                   "VIPs quarantined because the kernel rejected them")},
        healthy{metrics::gauge(registry, "muster_lb_healthy",
                               "1 if the kernel state is known to match the desired state")},
        programming{metrics::histogram(registry, "muster_lb_programming_seconds",
                                       "Time to apply a change to the kernel, in seconds",
                                       {0.0001, 0.0003, 0.001, 0.003, 0.01, 0.03, 0.1, 0.3, 1})},
        changes{metrics::counter(registry, "muster_lb_applied_changes_total",
                                 "VIP updates applied to the kernel")},
        errors{metrics::counter_family(registry, "muster_lb_errors_total",
                                       "Kernel errors and invalid load balancer input, by kind")},
        reconciles{metrics::counter(registry, "muster_lb_reconciles_total",
                                    "Reconciliations of the expected state with the kernel state")},
        repairs{metrics::counter(
            registry, "muster_lb_reconcile_repairs_total",
            "VIPs and routes that reconciliation found to differ from the expected state")},
        foreign{metrics::counter(registry, "muster_lb_foreign_changes_total",
                                 "Changes to muster's kernel state made by other processes")},
        flushed{metrics::counter(registry, "muster_lb_udp_flows_flushed_total",
                                 "Stale UDP flows flushed")},
        clients{metrics::counter(
            registry, "muster_lb_affinity_clients_moved_total",
            "Session affinity entries removed because their backend no longer receives "
            "connections")},
        unanswered{metrics::counter(
            registry, "muster_lb_unanswered_connections_total",
            "Connection attempts to which a backend did not respond within one second")},
        ejections{metrics::counter(registry, "muster_lb_ejections_total",
                                   "Backend ejections by outlier detection")},
        ejected{metrics::gauge(registry, "muster_lb_ejected_backends",
                               "Backends currently ejected by outlier detection")},
        starting{metrics::gauge(
            registry, "muster_lb_starting_backends",
            "Backends in slow start that do not yet receive their full share of connections")},
        accepting{
            metrics::gauge(registry, "muster_lb_forward_chains_accepting",
                           "Firewall chains in which muster's rules accept forwarded VIP traffic")},
        dropping{metrics::gauge(
            registry, "muster_lb_forward_chains_dropping",
            "Firewall chains that drop forwarded packets by default and have no accept "
            "rules from muster")} {}

  void error(const std::string& kind, double count = 1) {
    errors.Add({{"kind", kind}}).Increment(count);
  }

  prometheus::Gauge& vips;
  prometheus::Gauge& backends;
  prometheus::Gauge& quarantined;
  prometheus::Gauge& healthy;
  prometheus::Histogram& programming;
  prometheus::Counter& changes;
  prometheus::Family<prometheus::Counter>& errors;
  prometheus::Counter& reconciles;
  prometheus::Counter& repairs;
  prometheus::Counter& foreign;
  prometheus::Counter& flushed;
  prometheus::Counter& clients;
  prometheus::Counter& unanswered;
  prometheus::Counter& ejections;
  prometheus::Gauge& ejected;
  prometheus::Gauge& starting;
  prometheus::Gauge& accepting;
  prometheus::Gauge& dropping;
};

}  // namespace muster::lb
