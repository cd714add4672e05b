#include "daemon/diagnosis/vip_status.hpp"

#include <algorithm>
#include <set>
#include <utility>

#include "base/canary_label.hpp"
#include "base/policy_labels.hpp"
#include "base/task_identity.hpp"
#include "base/task_origin.hpp"
#include "base/text.hpp"
#include "daemon/http/responses.hpp"
#include "daemon/lb/listings.hpp"

namespace muster::daemon {
namespace {

using VipBackend = lb::Balancer::VipStatus::B;

const char* describe_probe(ProbeResult result) {
  if (result == ProbeResult::accepted) return "accepts connections";
  return result == ProbeResult::refused ? "refuses connections" : "does not respond";
}

/// Joins a VIP's backends with the tasks that declare it.
class BackendRows {
 public:
  using Rows = std::vector<std::pair<Reason, api::BackendState>>;

  BackendRows(const lb::Balancer::VipStatus& vip, const TaskList& tasks, const NodeFindings& node)
      : vip_{vip}, node_{node}, host_{label_host(vip)} {
    rows_.reserve(tasks.size());
    for (const auto& task : tasks) add_task(*task);
    for (const VipBackend& backend : vip.backends) {
      const auto offer = unmatched_.extract(backend.host_endpoint.value_or(backend.endpoint));
      add_backend(backend, offer ? offer.mapped() : nullptr);
    }
    for (const auto& [endpoint, task] : unmatched_) add_unused(*task, to_string(endpoint));
    std::ranges::stable_sort(rows_, {},
                             [](const auto& row) { return std::tie(row.second.endpoint); });
  }

  Rows take() { return std::move(rows_); }

 private:
  void add_task(const Task& task) {
    is_static_ |= origin_of(task) == Origin::static_vip;
    bool has_endpoint = false;
    const auto is_this_vip = [this](const VipLabel& label) {
      return label.port == vip_.vip.endpoint.port && label.protocol == vip_.vip.protocol &&
             label.host == host_;
    };
    for (const TaskPort& port : task.ports) {
      if (std::ranges::none_of(port.vips, is_this_vip)) continue;
      for (const Endpoint& endpoint : port.endpoints) {
        has_endpoint = true;
        if (endpoint.address.family() != vip_.vip.endpoint.address.family()) continue;
        // An unreachable task's endpoint may already belong to another task of the VIP.
        const auto [entry, is_new] = unmatched_.try_emplace(endpoint, &task);
        if (!is_new && task_reason(task) == Reason::ok) entry->second = &task;
      }
    }
    if (has_endpoint) return;
    const Reason reason = task_reason(task);
    add_row(task, "", "out", reason == Reason::ok ? Reason::starting : reason).why +=
        ", no address yet";
  }

  api::BackendState& add_row(const Task& task, std::string endpoint, std::string state,
                             Reason reason) {
    api::BackendState row{std::move(endpoint), std::move(state), node_.condition_of(task)};
    row.task = task.id.str();
    if (!source_of(task).empty()) row.source = std::string{source_of(task)};
    row.agent = join(to_strings(task.agent_addresses));
    return rows_.emplace_back(reason, std::move(row)).second;
  }

  /// A new probe overrides the load balancer's earlier result, unless that keeps the backend out.
  Reason connection_reason(const VipBackend& backend) const {
    const Reason probed = node_.probe_reason(backend.endpoint);
    if (probed != Reason::ok) return probed;
    if (!backend.fails || (backend.weight > 0 && node_.probes.contains(backend.endpoint))) {
      return Reason::ok;
    }
    return backend.refuses ? Reason::connection_refused : Reason::connection_timeout;
  }

  void add_backend(const VipBackend& backend, const Task* task) {
    const std::string endpoint = to_string(backend.endpoint);
    const std::string state{backend_state(backend)};
    if (task == nullptr) {
      api::BackendState row{endpoint, state, "no longer declared by any task", backend.connections};
      row.share = backend.share;
      rows_.emplace_back(Reason::kernel_pending, std::move(row));
      return;
    }
    Reason reason = node_.reason_of(*task);
    const Reason connection = connection_reason(backend);
    const bool is_tried =
        reason == Reason::agent_unreachable || (may_still_work(reason) && backend.weight > 0);
    if (reason == Reason::ok || (is_tried && connection != Reason::ok)) {
      reason = connection;
    }
    const bool is_idle = backend.weight == 0 && !backend.rests;
    if (reason == Reason::ok && is_idle && backend.pending) reason = Reason::kernel_pending;
    api::BackendState& row = add_row(*task, endpoint, state, reason);
    row.connections = backend.connections;
    row.share = backend.share;
    if (backend.open_connections) row.open_connections = *backend.open_connections;
    const auto percent = backend.canary_percent;
    if (percent > 0) row.why += ", canary";
    if (backend.host_endpoint) row.why += ", published on " + to_string(*backend.host_endpoint);
    row.last_resort = is_last_resort(backend);
    if (const auto probe = node_.probes.find(backend.endpoint); probe != node_.probes.end()) {
      row.probe = describe_probe(probe->second);
      row.probe_passed = probe->second == ProbeResult::accepted;
    }
    if (reason == Reason::ok && endpoint == node_.inspected_endpoint &&
        vip_.vip.protocol == node_.inspected_protocol && !node_.inspection.cause.empty()) {
      row.probe = "has a fault: " + node_.inspection.cause + ". " + node_.inspection.next_step;
      row.probe_passed = false;
    }
    if (reason == Reason::connection_refused || reason == Reason::connection_timeout) {
      row.why += describe_connection_failure(reason);
    } else if (is_idle && !backend.pending && backend.stands_by) {
      const bool is_reserve = percent ? *percent == 0 : vip_.canary_percent == kMaxCanaryPercent;
      row.why += is_reserve ? ", but a canary label gives all connections to the other app"
                            : ", but the locality policy prefers closer backends";
    } else if (backend.pending) {
      row.why += backend.weight > 0 ? ", removal from the kernel pending"
                                    : ", not programmed into the kernel yet";
    } else if (backend.starts) {
      row.why += ", in slow start";
    }
  }

  void add_unused(const Task& task, const std::string& endpoint) {
    const Reason reason = node_.reason_of(task);
    if (is_static_ && is_from_mesos(task)) {
      add_row(task, endpoint, "out", Reason::vip_shadowed).why =
          condition_text(Reason::vip_shadowed);
    } else if (reason != Reason::ok) {
      add_row(task, endpoint, "out", reason);
    } else {
      add_row(task, endpoint, "missing", Reason::backend_rejected).why +=
          ", but missing from the load balancer";
    }
  }

  const lb::Balancer::VipStatus& vip_;
  const NodeFindings& node_;
  decltype(VipLabel::host) host_;
  bool is_static_ = false;
  std::map<Endpoint, const Task*> unmatched_;
  Rows rows_;
};

}  // namespace

Reason NodeFindings::reason_of(const Task& task) const {
  const Reason reason = task_reason(task);
  const bool is_canceled =
      reason == Reason::health_pending && canceled_tasks.contains(key_of(task));
  return is_canceled ? Reason::readiness_canceled : reason;
}

std::string NodeFindings::condition_of(const Task& task) const {
  const Reason reason = task_reason(task);
  if (reason == Reason::superseded) return "superseded by a newer instance (MUSTER_SINGLE)";
  if (reason == Reason::replaced) return "unreachable from Mesos, and replaced by another task";
  if (reason == Reason::drained) return "drained by an operator (undo: muster undrain)";
  if (reason == Reason::agent_unreachable) return "Mesos reports its agent as unreachable";
  if (reason == Reason::host_down) return "host down";
  if (reason == Reason::stopping) return "being killed";
  if (reason == Reason::no_records) return "its name has no records";
  if (reason == Reason::starting) return std::string{to_string(task.state)};
  const auto check = check_results.find(key_of(task));
  if (check != check_results.end() && !check->second.empty()) return "running, " + check->second;
  const Health health = health_of(task);
  if (health == Health::pending) return "running, first health check pending";
  if (health == Health::unchecked) return "running, no health check";
  return "running, " + std::string{to_string(health)};
}

Reason NodeFindings::probe_reason(const Endpoint& endpoint) const {
  const auto probe = probes.find(endpoint);
  if (probe == probes.end() || probe->second == ProbeResult::accepted) return Reason::ok;
  return probe->second == ProbeResult::refused ? Reason::connection_refused
                                               : Reason::connection_timeout;
}

void NodeFindings::add_inspection(const std::string& endpoint, AppFinding& finding) const {
  if (endpoint != inspected_endpoint || inspection.cause.empty()) return;
  if (finding.reason != Reason::connection_refused && finding.reason != Reason::connection_timeout)
    return;
  finding.cause += "; " + inspection.cause;
  finding.next_step = inspection.next_step;
}

const char* describe_connection_failure(Reason reason) noexcept {
  if (reason == Reason::connection_refused) return ", but its port refuses connections";
  return reason == Reason::connection_timeout ? ", but connections from this node time out" : "";
}

VipDiagnosis diagnose_vip(const lb::Balancer::VipStatus& vip, const TaskList& tasks,
                          const NodeFindings& node) {
  lb::Balancer::VipStatus without_backends = vip;
  without_backends.backends.clear();
  const api::Vip listed = describe_vip(without_backends);
  api::VipReport report{.vip = listed.vip,
                        .protocol = listed.protocol,
                        .address = listed.address,
                        .quarantined = vip.quarantined,
                        .policy = listed.policy,
                        .label = vip_label(vip),
                        .canary_percent = listed.canary_percent,
                        .policy_note = listed.policy_note,
                        .direct_return = listed.direct_return};
  if (listed.affinity_seconds > 0) {  // in label syntax
    report.policy += ", affinity=" + std::to_string(listed.affinity_seconds) + 's';
  }
  std::set<std::string> apps;
  for (const auto& task : tasks) {
    if (is_from_mesos(*task)) {
      apps.insert(app_id_of(*task));
    } else {
      report.has_entry = true;
    }
    report.has_group = report.has_group || has_group_label(*task->edge_labels);
  }
  report.apps.assign(apps.begin(), apps.end());
  InstanceTally tally;
  std::vector<Reason> reasons;
  BackendRows::Rows rows = BackendRows{vip, tasks, node}.take();
  report.backends.reserve(rows.size());
  for (auto& [reason, backend] : rows) {
    api::BackendState& row = report.backends.emplace_back(std::move(backend));
    row.reason = to_string(reason);
    reasons.push_back(reason);
    if (reason == Reason::vip_shadowed) continue;  // the static VIP itself works
    tally.add(reason, row.endpoint.empty() ? "on " + row.agent : row.endpoint,
              may_still_work(reason) && row.takes_connections());
  }
  report.usable = tally.usable;
  report.total = tally.total;
  AppFinding verdict = tally.verdict("backend");
  if (vip.quarantined)
    verdict = {Severity::failed, Reason::kernel_rejected, "the kernel rejected this VIP"};
  for (const api::BackendState& row : report.backends) node.add_inspection(row.endpoint, verdict);
  if (!node.problems.empty() && node.problems.front().severity >= verdict.severity) {
    verdict = node.problems.front();
  }
  report.status = to_api(verdict);
  return {std::move(verdict), std::move(reasons), std::move(report)};
}

}  // namespace muster::daemon
