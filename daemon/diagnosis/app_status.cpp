#include "daemon/diagnosis/app_status.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <tuple>
#include <type_traits>
#include <utility>

#include "base/nearest.hpp"
#include "base/problems.hpp"
#include "base/text.hpp"
#include "daemon/diagnosis/app_labels.hpp"
#include "daemon/http/responses.hpp"

namespace muster::daemon {
namespace {

constexpr std::size_t kMaxInstances = 100;
constexpr std::size_t kMaxNamedNodes = 3;
/// Older denials are listed, but no longer degrade the app.
constexpr std::int64_t kRecentDenialSeconds = 300;

api::Diagnosis with_subject(const std::string& subject, api::Diagnosis finding) {
  finding.cause = subject + ": " + finding.cause;
  return finding;
}

int rank_of(const api::Diagnosis& finding) {
  return finding.has_failed() ? 0 : finding.state == "degraded" ? 1 : 2;
}

/// Every node with an instance reports its own denials. Returns one row for each flow.
std::vector<api::PolicyDenial> merge_denials(const std::vector<DiagnosisInput::Part>& parts) {
  const auto flow_of = [](const api::PolicyDenial& row) {
    return std::tie(row.from, row.source, row.to, row.port, row.protocol, row.enforced, row.kind);
  };
  std::map<std::invoke_result_t<decltype(flow_of), const api::PolicyDenial&>, std::size_t> indexes;
  std::vector<api::PolicyDenial> merged;
  for (const DiagnosisInput::Part& part : parts) {
    for (const api::PolicyDenial& row : part.facts.denied) {
      const auto [entry, is_new] = indexes.try_emplace(flow_of(row), merged.size());
      if (is_new) {
        merged.push_back(row);
        continue;
      }
      api::PolicyDenial& sum = merged[entry->second];
      sum.packets += row.packets;
      sum.last_seconds = std::min(sum.last_seconds, row.last_seconds);
    }
  }
  return merged;
}

class AppDiagnosis {
 public:
  explicit AppDiagnosis(const DiagnosisInput& input)
      : input_{input}, app_{.app = input.id, .health = input.health} {}

  /// The order of the calls is the order of findings that are equally serious.
  api::App run() {
    for (const api::Diagnosis& problem : input_.node.problems) add(problem);
    for (const DiagnosisInput::Part& part : input_.parts) {
      for (const api::Diagnosis& label : part.facts.labels) add(label);
    }
    // The other findings replace a verdict with the same reason, because they name the instances.
    const std::string& reason = input_.health.status.reason;
    if (group_of(parse_reason(reason)) == ReasonGroup::missing_tasks) add_health();
    add_vips();
    add_routes();
    add_instances();
    check_edge_group();
    add_policy();
    add_health();
    if (input_.health.since_seconds && input_.node.problems.empty()) {
      std::ranges::stable_partition(app_.findings,
                                    [&](const auto& one) { return one.reason == reason; });
    }
    app_.labels = describe_labels(input_.tasks);
    if (input_.naming) app_.names = describe_names(input_.tasks, *input_.naming, input_.domain);
    std::ranges::stable_sort(app_.findings, {}, rank_of);
    if (!app_.findings.empty()) app_.status = app_.findings.front();
    return std::move(app_);
  }

 private:
  void add(const api::Diagnosis& finding) {
    if (finding.is_ok() || std::ranges::count(app_.findings, finding) > 0) return;
    app_.findings.push_back(finding);
  }

  /// One fault of an instance affects each of its VIPs and routes, but is reported once.
  void add_once(const api::Diagnosis& finding) {
    const auto repeats = [&finding](const api::Diagnosis& other) {
      return other.reason == finding.reason && rank_of(other) <= rank_of(finding);
    };
    if (std::ranges::none_of(app_.findings, repeats)) add(finding);
  }

  /// Adds the app's verdict, unless the node's state may be outdated.
  void add_health() {
    if (input_.health.since_seconds && input_.node.problems.empty()) add_once(input_.health.status);
  }

  void add_vips() {
    for (const DiagnosisInput::KnownVip& vip : input_.vips) {
      api::VipReport& report =
          app_.vips.emplace_back(diagnose_vip(vip.status, vip.tasks, input_.node));
      add_once(with_subject("VIP " + report.label, report.status));
      for (const api::BackendState& row : report.backends) {
        if (row.reason != "ok") failing_backends_.try_emplace(row.task, row);
      }
    }
    for (const auto& [label, reason] : input_.rejected_vips) {
      add(input_.balances ? diagnose_rejected_vip(label, reason)
                          : diagnosis(Severity::inactive, Reason::lb_disabled,
                                      "load balancing is off on this node"));
    }
  }

  void add_routes() {
    for (const DiagnosisInput::Part& part : input_.parts) {
      for (const api::AppRoute& route : part.facts.routes) {
        auto same = std::ranges::find_if(app_.routes, [&route](const api::AppRoute& other) {
          return other.routes == route.routes && other.status == route.status;
        });
        if (same == app_.routes.end()) same = app_.routes.insert(same, route);
        same->nodes.push_back(part.node);
      }
    }
    for (const api::AppRoute& route : app_.routes) {
      const api::Diagnosis finding = with_subject(
          "route " + join(route.routes) + " on " + some_of(route.nodes, kMaxNamedNodes),
          route.status);
      if (group_of(parse_reason(finding.reason)) == ReasonGroup::route) {
        add(finding);
      } else {
        add_once(finding);
      }
    }
  }

  api::AppInstance describe_instance(const Task& task) const {
    api::AppInstance instance{.task = task.id.str(),
                              .node = join(to_strings(task.agent_addresses)),
                              .endpoints = {},
                              .reason = std::string{to_string(input_.node.reason_of(task))},
                              .why = input_.node.condition_of(task)};
    for (const TaskPort& port : task.ports) {
      for (const Endpoint& endpoint : port.endpoints) {
        instance.endpoints.push_back(to_string(endpoint));
        const Reason probed = input_.node.probe_reason(endpoint);
        if (instance.reason != "ok" || probed == Reason::ok) continue;
        instance.reason = to_string(probed);
        instance.why += describe_connection_failure(probed);
      }
    }
    if (const auto row = failing_backends_.find(instance.task); row != failing_backends_.end()) {
      instance.reason = row->second.reason;
      instance.why = row->second.why;
    }
    instance.usable = instance.reason == "ok";
    return instance;
  }

  void add_instances() {
    InstanceTally tally;
    for (const auto& task : input_.tasks) {
      const api::AppInstance& instance = app_.instances.emplace_back(describe_instance(*task));
      const Reason reason = parse_reason(instance.reason);
      tally.add(reason, "on " + instance.node, reason == Reason::agent_unreachable);
    }
    app_.usable = tally.usable();
    app_.total = tally.total();
    std::ranges::stable_sort(app_.instances, {}, &api::AppInstance::usable);
    if (app_.instances.size() > kMaxInstances) app_.instances.resize(kMaxInstances);
    if (input_.is_suspended && input_.tasks.empty()) {
      add_once(diagnosis(Severity::inactive, Reason::suspended, "the app has no instances"));
    } else if (input_.tasks.empty() && input_.health.status.reason == "starting") {
      add_once(input_.health.status);
    } else if (!input_.tasks.empty() || !blame_outdated_state()) {
      api::Diagnosis verdict = tally.verdict("instance");
      input_.node.add_inspection(input_.node.inspected_endpoint, verdict);
      add_once(verdict);
    }
  }

  /// A node that misses updates cannot know that the app has no tasks. Makes such a problem of the
  /// node the app's failure, and returns true if there is one.
  bool blame_outdated_state() {
    // The node's other problems affect only the kernel, and are failures already.
    const auto problem =
        std::ranges::find(input_.node.problems, "degraded", &api::Diagnosis::state);
    if (problem == input_.node.problems.end()) return false;
    api::Diagnosis& finding = *std::ranges::find(app_.findings, *problem);
    finding.state = "failed";
    finding.cause = "no task is known, but this node's state may be outdated: " + finding.cause;
    return true;
  }

  void check_edge_group() {
    std::set<std::string> served;
    for (const DiagnosisInput::Part& part : input_.parts) {
      served.insert(part.facts.edge_groups.begin(), part.facts.edge_groups.end());
    }
    if (app_.routes.empty() && !input_.lacks_edge_part)
      add(diagnose_edge_group(input_.tasks, served));
  }

  void add_policy() {
    for (const DiagnosisInput::Part& part : input_.parts) {
      for (const api::PolicyApp& row : part.facts.policy) {
        const auto same = std::ranges::find_if(app_.policy, [&row](const api::PolicyApp& other) {
          return other.group == row.group && other.allow == row.allow &&
                 other.enforced == row.enforced;
        });
        if (same == app_.policy.end()) {
          app_.policy.push_back(row);
        } else {
          same->containers += row.containers;
        }
      }
    }
    app_.denied = merge_denials(input_.parts);
    std::ranges::stable_sort(app_.denied, {}, &api::PolicyDenial::last_seconds);
    if (app_.denied.size() > kMaxInstances) app_.denied.resize(kMaxInstances);
    std::set<std::string> flows;
    for (const api::PolicyDenial& denial : app_.denied) {
      if (!denial.enforced || denial.last_seconds > kRecentDenialSeconds) continue;
      flows.insert("from " + denial.from + " to " + denial.to + " on port " +
                   std::to_string(denial.port) + '/' + denial.protocol);
    }
    if (flows.empty()) return;
    add(diagnosis(
        Severity::degraded, Reason::policy_denied,
        "network policy has denied connections " +
            some_of(std::vector<std::string>{flows.begin(), flows.end()}, kMaxNamedNodes)));
  }

  const DiagnosisInput& input_;
  api::App app_;
  std::map<std::string, api::BackendState> failing_backends_;  // by task ID
};

}  // namespace

api::App diagnose_app(const DiagnosisInput& input) {
  return AppDiagnosis{input}.run();
}

api::Diagnosis diagnose_label(const mesos::LabelErrors::Error& error) {
  if (error.kind == "vip_label") {
    return diagnosis(Severity::failed, Reason::label_invalid, error.text);
  }
  if (error.kind == "label_name") {
    return diagnosis(Severity::failed, Reason::label_misspelled, error.text);
  }
  if (error.kind == mesos::kTraefikLabelKind) {
    api::Diagnosis hint = diagnosis(Severity::inactive, Reason::label_warning, error.text);
    hint.next_step =
        "To use muster's ingress, add these labels; see \"From Traefik\" in the migration guide";
    return hint;
  }
  const Reason reason = error.kind == "vip_policy" ? Reason::label_invalid : Reason::label_warning;
  return diagnosis(Severity::degraded, reason, error.text);
}

api::Diagnosis diagnose_rejected_vip(const std::string& vip, const std::string& why) {
  return diagnosis(Severity::failed, Reason::vip_rejected, "VIP " + vip + " is ignored: " + why);
}

api::Diagnosis diagnose_edge_group(const TaskList& tasks, const std::set<std::string>& served) {
  // Without edge nodes, the labels are meant for another load balancer, such as marathon-lb.
  if (served.empty() || served.contains("*")) return {};
  const std::set<std::string> wanted = edge_groups_of(tasks);
  if (wanted.empty() && !has_virtual_host(tasks)) return {};
  if (std::ranges::any_of(wanted, [&](const auto& group) { return served.contains(group); })) {
    return {};
  }
  const std::vector<std::string> known{served.begin(), served.end()};
  // marathon-lb's two conventional groups resemble each other.
  const bool is_mistake =
      wanted.empty() || (!wanted.contains("internal") && !wanted.contains("external") &&
                         nearest(*wanted.begin(), known));
  const std::string cause = wanted.empty() ? "it has no HAPROXY_GROUP"
                                           : "its HAPROXY_GROUP is " + in_quotes(join(wanted, ","));
  return diagnosis(
      is_mistake ? Severity::failed : Severity::inactive, Reason::no_edge_group,
      "the ingress ignores the app: " + cause + ", and the edge nodes serve " + join(known));
}

}  // namespace muster::daemon
