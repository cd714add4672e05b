#include "daemon/health/node_rules.hpp"

#include <algorithm>

#include "daemon/mesos/mesos_status.hpp"
#include "edge/io/certs/fields.hpp"
#include "lb/io/kernel/limits.hpp"

namespace muster::daemon {
namespace {

/// A master sends a heartbeat on the event stream every 15 s.
constexpr Duration kMasterSilence{90'000};
/// A certificate should be renewed before the last tenth of its lifetime, or before its last two
/// weeks if that is later.
constexpr std::int64_t kRenewalFraction = 10;
constexpr std::int64_t kRenewalSeconds = std::int64_t{14} * 24 * 3600;

}  // namespace

std::string mesos_outage_reason(const mesos::Observer::Status* master, const GossipHealth* gossip,
                                TimePoint now) {
  if (master != nullptr && is_active(*master)) {
    if (master->blind) return master->last_error;
    if (!master->last_error.empty()) return "cannot reach a Mesos master: " + master->last_error;
    // During an outage, nodes take turns as the standby. A new attempt does not end the outage.
    if (!is_open(master->state) && gossip != nullptr && !gossip->is_publisher &&
        gossip->publisher_has_no_master) {
      return publisher_outage_text(gossip->publisher);
    }
    const bool silent = master->last_event != TimePoint{} &&
                        now - master->last_event > kMasterSilence + master->poll_interval;
    return silent ? "the Mesos master " + master->master + " has stopped sending updates" : "";
  }
  if (gossip == nullptr || gossip->is_publisher) return {};
  if (gossip->publisher_has_no_master) return publisher_outage_text(gossip->publisher);
  return gossip->publisher.empty() ? "no publisher is elected" : "";
}

bool is_recovering(const cluster::Cluster::Status& cluster, const mesos::Observer::Status* master) {
  return cluster.recovering && (master == nullptr || !master->blind);
}

void check_state_source(const cluster::Cluster::Status& cluster,
                        const mesos::Observer::Status* master, const GossipHealth* gossip,
                        HealthReport& report) {
  const std::string outage = mesos_outage_reason(master, gossip, report.now);
  if (!cluster.complete) {
    report.fail("no_state",
                "This node has no cluster state yet" + reason_suffix(outage) +
                    reason_suffix(gossip == nullptr ? "" : gossip->error) +
                    (is_recovering(cluster, master)
                         ? ": the Mesos master is waiting for its agents to reregister"
                         : ""),
                Gate::closed);
  } else if (!outage.empty() && (gossip == nullptr || partition_text(*gossip).empty())) {
    report.warn("state_old",
                "The cluster state is stale, and this node is serving the last known state" +
                    reason_suffix(outage),
                Gate::closed);
  } else if (!outage.empty()) {  // the partition is the problem, but need not close the gate
    report.pending.push_back("this node has no current state: " + outage);
  }
}

void add_certificates(const std::map<std::string, http::Validity>& certificates,
                      const std::string& server, const std::string& key, HealthReport& report) {
  for (const auto& [owner, validity] : certificates) {
    report.certificates.push_back({owner == "client"
                                       ? "This node's client certificate (" + key + ')'
                                       : server + "'s certificate",
                                   validity.begins, validity.ends});
  }
}

void check_certificates(std::int64_t unix_time, HealthReport& report) {
  Level level = Level::warn;
  std::string text;
  for (const auto& [name, not_before, not_after] : report.certificates) {
    const std::int64_t left = not_after - unix_time;
    if (left > std::min(kRenewalSeconds, (not_after - not_before) / kRenewalFraction)) continue;
    if (left <= 0) level = Level::bad;
    text += (text.empty() ? "" : "; ") + name + (left <= 0 ? " expired on " : " expires on ") +
            edge::certs::format_date(not_after);
  }
  for (const std::string& rejected : report.rejected_certificates) {
    text += (text.empty() ? "Ignored certificate " : "; ignored certificate ") + rejected;
  }
  if (!text.empty()) report.add("certificates", level, std::move(text));
}

void check_descriptors(double used, HealthReport& report) {
  if (used <= lb::LimitWatch::kWarn) return;
  report.warn("descriptors",
              "The daemon is running out of file descriptors, probably because of many HTTP or "
              "DNS-over-TCP clients, and will refuse new clients at the limit; a restart does not "
              "interrupt VIP connections");
}

}  // namespace muster::daemon
