#include "daemon/lb/lb_status.hpp"

#include <algorithm>
#include <utility>

#include "base/text.hpp"
#include "daemon/http/responses.hpp"
#include "lb/core/vip_table.hpp"

namespace muster::daemon {
namespace {

constexpr double kLimitReached = 0.98;  // of a kernel limit

std::optional<api::NamespaceStatus> namespace_status(const lb::Balancer::Status& balancer) {
  const auto& status = balancer.namespaces;
  if (!status) return std::nullopt;
  api::NamespaceStatus out{status->served, status->opening, {}, status->more, status->error};
  for (const auto& [path, reason] : status->trouble) out.not_served.push_back({path, reason});
  return out;
}

void check_limits(const std::vector<lb::Limit>& limits, HealthReport& report) {
  for (const std::string_view kind : {"ports", "limits"}) {
    Level level = Level::warn;
    std::vector<std::string> parts;
    for (const lb::Limit& limit : limits) {
      if ((limit.name == "ports") != (kind == "ports")) continue;
      if (limit.ratio() < lb::LimitWatch::kWarn) continue;
      const bool reached = limit.ratio() >= kLimitReached;
      if (reached) level = Level::bad;
      parts.push_back((reached ? "Limit reached: " : "Limit nearly reached: ") + limit.what + ": " +
                      limit.remedy);
    }
    if (!parts.empty()) report.add(kind, level, join(parts, "; "));
  }
}

void check_namespaces(const lb::Balancer::NamespaceStatus& status, HealthReport& report) {
  if (status.error.empty() && status.trouble.empty()) return;
  std::vector<std::string> failures;
  failures.reserve(status.trouble.size());
  for (const auto& [path, reason] : status.trouble) failures.push_back(path + ": " + reason);
  report.warn("namespaces", "VIPs are unavailable in some container network namespaces: " +
                                (status.error.empty()
                                     ? some_of(failures, kMaxListed, failures.size() + status.more)
                                     : status.error));
}

}  // namespace

std::size_t ForeignChanges::update(double total, TimePoint now) {
  if (total > total_ && (times_.empty() || now - times_.back() > kBurst)) times_.push_back(now);
  total_ = total;
  if (times_.size() > kThreshold) times_.pop_front();
  while (!times_.empty() && now - times_.front() > kWindow) times_.pop_front();
  return times_.size();
}

void check_lb(const LbHealth& lb, HealthReport& report) {
  if (!lb.stale_rules.empty()) {
    report.warn("left_behind", "Load balancing is off on this node, but " + lb.stale_rules);
  }
  if (lb.foreign_changes >= ForeignChanges::kThreshold) {
    report.warn("rules_changed",
                "Another process repeatedly changes muster's kernel rules, which drops connections "
                "each time; run `nft monitor` to see the changes");
  }
  if (!lb.static_vip_problems.empty()) {
    report.warn("vips_declared", some_of(lb.static_vip_problems, kMaxListed));
  }
  if (!lb.balancer) return;
  if (!lb.balancer->healthy) {
    report.fail("kernel",
                (lb.balancer->driver.empty() ? "Load balancing is unavailable on this node"
                                             : "The kernel's load balancer rules are out of sync") +
                    reason_suffix(lb.balancer->last_error),
                Gate::closed);
  }
  check_limits(lb.balancer->limits, report);
  if (lb.balancer->namespaces) check_namespaces(*lb.balancer->namespaces, report);
}

api::LoadBalancerStatus lb_status(const lb::Balancer* balancer, const std::string& stale_rules,
                                  TimePoint now) {
  if (balancer == nullptr) return {.driver = "off", .last_error = stale_rules};
  const auto status = balancer->status();
  return {.driver = status.driver.empty() ? "off" : status.driver,
          .guard = status.guard,
          .healthy = status.healthy,
          .vips = status.applied_vips,
          .backends = status.applied_backends,
          .last_reconcile_seconds = seconds_since(status.last_reconcile, now),
          .last_error = status.last_error.empty() ? stale_rules : status.last_error,
          .dropping = status.dropping,
          .namespaces = namespace_status(status),
          .dual_stack_vips = std::min<std::uint64_t>(balancer->table().dual_stack_count(),
                                                     status.applied_vips / 2)};
}

}  // namespace muster::daemon
