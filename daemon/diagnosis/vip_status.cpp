#include "daemon/diagnosis/vip_status.hpp"

#include <algorithm>
#include <set>
#include <utility>

#include "base/canary_label.hpp"
#include "base/external_vip.hpp"
#include "base/policy_labels.hpp"
#include "base/task_identity.hpp"
#include "base/text.hpp"
#include "daemon/http/responses.hpp"
#include "daemon/lb/listings.hpp"

namespace muster::daemon {
namespace {

using VipBackend = lb::Balancer::VipStatus::B;

bool is_static_backend(const Task& task) {
  return task.framework_id.str() == kExternalFramework;
}

const char* describe_probe(ProbeResult result) {
  if (result == ProbeResult::accepted) return "accepts connections";
  return result == ProbeResult::refused ? "refuses connections" : "does not respond";
}

/// Joins a VIP's backends with the tasks that declare it.
class BackendRows {
 public:
  BackendRows(const lb::Balancer::VipStatus& vip, const TaskList& tasks, const NodeFindings& node)
      : vip_{vip},
        node_{node},
        label_{vip_label(vip)},
        is_static_{
            std::ranges::any_of(tasks, [](const auto& t) { return is_static_backend(*t); })} {
    for (const auto& task : tasks) add_task(*task);
    for (const VipBackend& backend : vip.backends) {
      const auto offer = unmatched_.extract(backend.host_endpoint.value_or(backend.endpoint));
      add_backend(backend, offer ? offer.mapped() : nullptr);
    }
    for (const auto& [endpoint, task] : unmatched_) add_unused(*task, to_string(endpoint));
    std::ranges::stable_sort(rows_, {}, &api::BackendState::endpoint);
  }

  std::vector<api::BackendState> take() { return std::move(rows_); }

 private:
  void add_task(const Task& task) {
    bool has_endpoint = false;
    const auto is_this_vip = [this](const VipLabel& label) { return vip_label(label) == label_; };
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
    return rows_.emplace_back(api::BackendState{.endpoint = std::move(endpoint),
                                                .state = std::move(state),
                                                .why = node_.condition_of(task),
                                                .task = task.id.str(),
                                                .agent = join(to_strings(task.agent_addresses)),
                                                .reason = std::string{to_string(reason)}});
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

  std::optional<std::uint8_t> canary_label_of(const Task& task) const {
    if (!vip_.canary_percent) return std::nullopt;
    for (const TaskPort& port : task.ports) {
      for (const VipLabel& label : port.vips) {
        if (vip_label(label) == label_) return canary_percent_of(task, label);
      }
    }
    return std::nullopt;
  }

  void add_backend(const VipBackend& backend, const Task* task) {
    const std::string endpoint = to_string(backend.endpoint);
    const std::string state{backend_state(backend)};
    if (task == nullptr) {
      rows_.push_back({.endpoint = endpoint,
                       .state = state,
                       .why = "no longer declared by any task",
                       .connections = backend.connections,
                       .reason = std::string{to_string(Reason::kernel_pending)},
                       .share = backend.share});
      return;
    }
    Reason reason = node_.reason_of(*task);
    const Reason connection = connection_reason(backend);
    const bool is_tried =
        reason == Reason::agent_unreachable || (may_still_work(reason) && backend.weight > 0);
    if (reason == Reason::ok || (is_tried && connection != Reason::ok)) {
      reason = connection;
    }
    if (reason == Reason::ok && state == "pending") reason = Reason::kernel_pending;
    api::BackendState& row = add_row(*task, endpoint, state, reason);
    row.connections = backend.connections;
    row.share = backend.share;
    if (backend.open_connections) row.open_connections = *backend.open_connections;
    const auto percent = canary_label_of(*task);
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
    } else if (state == "standby") {
      const bool is_reserve = percent ? *percent == 0 : vip_.canary_percent == kMaxCanaryPercent;
      row.why += is_reserve ? ", but a canary label gives all connections to the other app"
                            : ", but the locality policy prefers closer backends";
    } else if (backend.pending) {
      row.why += row.takes_connections() ? ", removal from the kernel pending"
                                         : ", not programmed into the kernel yet";
    } else if (backend.starts) {
      row.why += ", in slow start";
    }
  }

  void add_unused(const Task& task, const std::string& endpoint) {
    const Reason reason = node_.reason_of(task);
    if (is_static_ && !is_static_backend(task)) {
      add_row(task, endpoint, "out", Reason::vip_shadowed).why =
          "a static VIP ([[vip]]) has this name, so tasks cannot use it";
    } else if (reason != Reason::ok) {
      add_row(task, endpoint, "out", reason);
    } else {
      add_row(task, endpoint, "missing", Reason::backend_rejected).why +=
          ", but missing from the load balancer";
    }
  }

  const lb::Balancer::VipStatus& vip_;
  const NodeFindings& node_;
  std::string label_;
  bool is_static_;
  std::map<Endpoint, const Task*> unmatched_;
  std::vector<api::BackendState> rows_;
};

/// Returns the policy in label syntax.
std::string describe_balancing(const api::Vip& vip) {
  if (vip.affinity_seconds == 0) return vip.policy;
  return vip.policy + ", affinity=" + std::to_string(vip.affinity_seconds) + 's';
}

}  // namespace

Reason NodeFindings::reason_of(const Task& task) const {
  const Reason reason = task_reason(task);
  const bool is_canceled =
      reason == Reason::health_pending && canceled_tasks.contains(key_of(task));
  return is_canceled ? Reason::readiness_canceled : reason;
}

std::string NodeFindings::condition_of(const Task& task) const {
  const auto result = check_results.find(key_of(task));
  return describe_condition(task, result == check_results.end() ? "" : result->second);
}

Reason NodeFindings::probe_reason(const Endpoint& endpoint) const {
  const auto probe = probes.find(endpoint);
  if (probe == probes.end() || probe->second == ProbeResult::accepted) return Reason::ok;
  return probe->second == ProbeResult::refused ? Reason::connection_refused
                                               : Reason::connection_timeout;
}

void NodeFindings::add_inspection(const std::string& endpoint, api::Diagnosis& status) const {
  const Reason reason = parse_reason(status.reason);
  if (endpoint != inspected_endpoint || inspection.cause.empty() ||
      (reason != Reason::connection_refused && reason != Reason::connection_timeout)) {
    return;
  }
  status.cause += "; " + inspection.cause;
  status.next_step = inspection.next_step;
}

api::VipReport diagnose_vip(const lb::Balancer::VipStatus& vip, const TaskList& tasks,
                            const NodeFindings& node) {
  const api::Vip listed = describe_vip({vip.name,
                                        vip.vip,
                                        {},
                                        0,
                                        vip.quarantined,
                                        vip.policy,
                                        vip.affinity_seconds,
                                        vip.canary_percent,
                                        vip.is_split,
                                        vip.policy_note});
  api::VipReport report{.vip = listed.vip,
                        .protocol = listed.protocol,
                        .address = listed.address,
                        .quarantined = vip.quarantined,
                        .policy = describe_balancing(listed),
                        .backends = BackendRows{vip, tasks, node}.take(),
                        .label = vip_label(vip),
                        .canary_percent = listed.canary_percent,
                        .policy_note = listed.policy_note};
  std::set<std::string> apps;
  for (const auto& task : tasks) {
    if (!is_static_backend(*task)) apps.insert(app_id_of(*task));
    report.has_group = report.has_group || has_group_label(*task->edge_labels);
  }
  report.apps.assign(apps.begin(), apps.end());
  InstanceTally tally;
  for (const api::BackendState& row : report.backends) {
    const Reason reason = parse_reason(row.reason);
    if (reason == Reason::vip_shadowed) continue;  // the static VIP itself works
    tally.add(reason, row.endpoint.empty() ? "on " + row.agent : row.endpoint,
              may_still_work(reason) && row.takes_connections());
  }
  report.usable = tally.usable();
  report.total = tally.total();
  report.status = vip.quarantined ? diagnosis(Severity::failed, Reason::kernel_rejected,
                                              "the kernel rejected this VIP")
                                  : tally.verdict("backend");
  for (const api::BackendState& row : report.backends) {
    node.add_inspection(row.endpoint, report.status);
  }
  if (!node.problems.empty() &&
      (node.problems.front().has_failed() || !report.status.has_failed())) {
    report.status = node.problems.front();
  }
  return report;
}

}  // namespace muster::daemon
