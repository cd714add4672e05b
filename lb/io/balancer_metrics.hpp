#pragma once

#include <string>

#include <prometheus/counter.h>
#include <prometheus/gauge.h>
#include <prometheus/histogram.h>
#include <prometheus/registry.h>

namespace muster::lb {

/// What the load balancer counts, in a registry that outlives it.
struct BalancerMetrics {
  explicit BalancerMetrics(prometheus::Registry& registry)
      : vips{gauge(registry, "muster_lb_vips", "VIPs programmed in the kernel")},
        backends{gauge(registry, "muster_lb_backends",
                       "Backends programmed in the kernel, across all VIPs")},
        quarantined{gauge(registry, "muster_lb_quarantined_vips",
                          "VIPs quarantined because the kernel rejected them")},
        healthy{gauge(registry, "muster_lb_healthy",
                      "1 if the kernel state is known to match the desired state")},
        programming{
            prometheus::BuildHistogram()
                .Name("muster_lb_programming_seconds")
                .Help("Time to apply a change to the kernel, in seconds")
                .Register(registry)
                .Add({}, prometheus::Histogram::BucketBoundaries{0.0001, 0.0003, 0.001, 0.003, 0.01,
                                                                 0.03, 0.1, 0.3, 1})},
        changes{counter(registry, "muster_lb_applied_changes_total",
                        "VIP updates applied to the kernel")},
        errors{prometheus::BuildCounter()
                   .Name("muster_lb_errors_total")
                   .Help("Kernel errors and invalid load balancer input, by kind")
                   .Register(registry)},
        reconciles{counter(registry, "muster_lb_reconciles_total",
                           "Reconciliations of the expected state with the kernel state")},
        repairs{
            counter(registry, "muster_lb_reconcile_repairs_total",
                    "VIPs and routes that reconciliation found to differ from the expected state")},
        foreign{counter(registry, "muster_lb_foreign_changes_total",
                        "Changes to muster's kernel state made by other processes")},
        flushed{counter(registry, "muster_lb_udp_flows_flushed_total", "Stale UDP flows flushed")},
        clients{counter(registry, "muster_lb_affinity_clients_moved_total",
                        "Session affinity entries removed because their backend no longer receives "
                        "connections")},
        unanswered{
            counter(registry, "muster_lb_unanswered_connections_total",
                    "Connection attempts to which a backend did not respond within one second")},
        ejections{counter(registry, "muster_lb_ejections_total",
                          "Backend ejections by outlier detection")},
        ejected{gauge(registry, "muster_lb_ejected_backends",
                      "Backends currently ejected by outlier detection")},
        starting{gauge(
            registry, "muster_lb_starting_backends",
            "Backends in slow start that do not yet receive their full share of connections")},
        accepting{gauge(registry, "muster_lb_forward_chains_accepting",
                        "Firewall chains in which muster's rules accept forwarded VIP traffic")},
        dropping{gauge(registry, "muster_lb_forward_chains_dropping",
                       "Firewall chains that drop forwarded packets by default and have no accept "
                       "rules from muster")} {}

  static prometheus::Gauge& gauge(prometheus::Registry& registry, const char* name,
                                  const char* help) {
    return prometheus::BuildGauge().Name(name).Help(help).Register(registry).Add({});
  }
  static prometheus::Counter& counter(prometheus::Registry& registry, const char* name,
                                      const char* help) {
    return prometheus::BuildCounter().Name(name).Help(help).Register(registry).Add({});
  }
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
