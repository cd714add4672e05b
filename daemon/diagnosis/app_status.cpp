#include "daemon/diagnosis/app_status.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <tuple>
#include <utility>

#include "base/text.hpp"
#include "daemon/apps/label_faults.hpp"
#include "daemon/diagnosis/app_labels.hpp"
#include "daemon/http/responses.hpp"

namespace muster::daemon {
namespace {

constexpr std::size_t kMaxInstances = 100;
constexpr std::size_t kMaxNamedNodes = 3;
/// Older denials are listed, but no longer degrade the app.
constexpr std::int64_t kRecentDenialSeconds = 300;

/// Several nodes report the same route, policy or denial. Returns one row for each key, in the
/// order of their appearance. `merge` adds a repeated row to the first one.
template <class Row, class KeyOf, class Merge>
std::vector<Row> merge_rows(const std::vector<api::AppPart>& parts,
                            std::vector<Row> api::AppPart::*rows, KeyOf key_of_row, Merge merge) {
  std::map<decltype(key_of_row(Row{})), std::size_t> indexes;
  std::vector<Row> merged;
  for (const api::AppPart& part : parts) {
    for (const Row& row : part.*rows) {
      const auto [entry, is_new] = indexes.try_emplace(key_of_row(row), merged.size());
      if (is_new) {
        merged.push_back(row);
      } else {
        merge(merged[entry->second], row);
      }
    }
  }
  return merged;
}

class AppDiagnosis {
 public:
  explicit AppDiagnosis(const DiagnosisInput& input)
      : input_{input},
        app_{.app = input.id, .unheard = input.unheard, .health = to_api(input.record)} {}

  /// The order of the calls is the order of findings that are equally serious.
  api::App run() {
    add_node_problems();
    for (const api::AppPart& part : input_.parts) {
      for (const api::Diagnosis& label : part.labels) add(from_api(label));
    }
    // The recorded status is ignored if the node's state may be outdated. A finding with the same
    // reason replaces it, because that finding names the instances.
    const AppFinding& verdict = input_.record.verdict();
    const bool has_verdict = verdict.is_fault() && input_.node.problems.empty();
    if (has_verdict && group_of(verdict.reason) == ReasonGroup::missing_tasks) add_once(verdict);
    add_vips();
    add_routes();
    add_instances();
    check_edge_group();
    add_policy();
    if (has_verdict) add_once(verdict);
    std::ranges::stable_sort(findings_, std::greater{}, [&](const AppFinding& one) {
      return std::pair{one.severity, has_verdict && one.reason == verdict.reason};
    });
    app_.findings = convert_all(findings_, [](const AppFinding& one) { return to_api(one); });
    if (!findings_.empty()) app_.status = app_.findings.front();
    app_.labels = describe_labels(input_.tasks);
    if (input_.naming) app_.names = describe_names(input_.tasks, *input_.naming, input_.domain);
    return std::move(app_);
  }

 private:
  void add(const AppFinding& finding) {
    if (finding.is_ok() || std::ranges::count(findings_, finding) > 0) return;
    findings_.push_back(finding);
  }

  /// One fault of an instance affects each of its VIPs and routes, but is reported once.
  void add_once(const AppFinding& finding) {
    const auto repeats = [&finding](const AppFinding& other) {
      return other.reason == finding.reason && other.other_code == finding.other_code &&
             other.severity >= finding.severity;
    };
    if (std::ranges::none_of(findings_, repeats)) add(finding);
  }

  /// A node that misses updates cannot know that the app has no tasks, so that problem becomes the
  /// app's failure. The node's other problems affect only the kernel, and are failures already.
  void add_node_problems() {
    const bool lacks_tasks = input_.tasks.empty() && !input_.is_suspended &&
                             input_.record.verdict().reason != Reason::starting;
    for (AppFinding problem : input_.node.problems) {
      if (lacks_tasks && !problem.has_failed() && !std::exchange(blames_node_, true)) {
        problem.severity = Severity::failed;
        problem.cause.insert(0, "no task is known, but this node's state may be outdated: ");
      }
      add(problem);
    }
  }

  void add_vips() {
    for (const DiagnosisInput::KnownVip& vip : input_.vips) {
      auto [verdict, reasons, report] = diagnose_vip(vip.status, vip.tasks, input_.node);
      verdict.subject = "VIP " + report.label;
      add_once(verdict);
      for (std::size_t i = 0; i < reasons.size(); ++i) {
        if (reasons[i] == Reason::ok) continue;
        failing_backends_.try_emplace(report.backends[i].task, reasons[i], report.backends[i].why);
      }
      app_.vips.push_back(std::move(report));
    }
    for (const auto& [label, reason] : input_.rejected_vips) {
      add(input_.balances ? diagnose_rejected_vip(label, reason)
                          : AppFinding{Severity::inactive, Reason::lb_disabled,
                                       "load balancing is off on this node"});
    }
  }

  void add_routes() {
    const auto key = [](const api::AppRoute& row) {
      return std::tie(row.routes, row.status.state, row.status.cause, row.status.next_step);
    };
    const auto add_node = [](auto& sum, const auto& row) { sum.nodes.push_back(row.nodes.at(0)); };
    app_.routes = merge_rows(input_.parts, &api::AppPart::routes, key, add_node);
    for (const api::AppRoute& route : app_.routes) {
      AppFinding finding = from_api(route.status);
      finding.subject =
          "route " + join(route.routes) + " on " + some_of(route.nodes, kMaxNamedNodes);
      if (group_of(finding.reason) == ReasonGroup::route) {
        add(finding);
      } else {
        add_once(finding);
      }
    }
  }

  void add_instance(const Task& task, InstanceTally& tally) {
    Reason reason = input_.node.reason_of(task);
    std::string why = input_.node.condition_of(task);
    api::Strings endpoints;
    for (const TaskPort& port : task.ports) {
      for (const Endpoint& endpoint : port.endpoints) {
        endpoints.push_back(to_string(endpoint));
        if (reason == Reason::ok) reason = input_.node.probe_reason(endpoint);
      }
    }
    why += describe_connection_failure(reason);
    const auto backend = failing_backends_.find(task.id.str());
    if (backend != failing_backends_.end()) std::tie(reason, why) = backend->second;
    const std::string node = join(to_strings(task.agent_addresses));
    tally.add(reason, "on " + node, reason == Reason::agent_unreachable);
    app_.instances.push_back({task.id.str(), node, std::move(endpoints), reason == Reason::ok,
                              std::string{to_string(reason)}, std::move(why)});
  }

  void add_instances() {
    InstanceTally tally;
    for (const auto& task : input_.tasks) add_instance(*task, tally);
    app_.usable = tally.usable;
    app_.total = tally.total;
    std::ranges::stable_sort(app_.instances, {}, &api::AppInstance::usable);
    if (app_.instances.size() > kMaxInstances) app_.instances.resize(kMaxInstances);
    if (input_.is_suspended && input_.tasks.empty()) {
      add_once({Severity::inactive, Reason::suspended, "the app has no instances"});
    } else if (input_.tasks.empty() && input_.record.verdict().reason == Reason::starting) {
      add_once(input_.record.verdict());
    } else if (!blames_node_) {
      AppFinding verdict = tally.verdict("instance");
      input_.node.add_inspection(input_.node.inspected_endpoint, verdict);
      add_once(verdict);
    }
  }

  void check_edge_group() {
    std::set<std::string> served;
    for (const api::AppPart& part : input_.parts) {
      served.insert(part.edge_groups.begin(), part.edge_groups.end());
    }
    if (app_.routes.empty() && !input_.lacks_edge_part)
      add(diagnose_edge_group(input_.tasks, served));
  }

  void add_policy() {
    const auto rule = [](const auto& row) { return std::tie(row.group, row.allow, row.enforced); };
    app_.policy = merge_rows(input_.parts, &api::AppPart::policy, rule,
                             [](auto& sum, const auto& row) { sum.containers += row.containers; });
    const auto flow = [](const api::PolicyDenial& row) {
      return std::tie(row.from, row.source, row.to, row.port, row.protocol, row.enforced, row.kind);
    };
    app_.denied = merge_rows(input_.parts, &api::AppPart::denied, flow, [](auto& sum, auto& row) {
      sum.packets += row.packets;
      sum.last_seconds = std::min(sum.last_seconds, row.last_seconds);
    });
    std::ranges::stable_sort(app_.denied, {}, &api::PolicyDenial::last_seconds);
    if (app_.denied.size() > kMaxInstances) app_.denied.resize(kMaxInstances);
    std::set<std::string> flows;
    for (const api::PolicyDenial& denial : app_.denied) {
      if (!denial.enforced || denial.last_seconds > kRecentDenialSeconds) continue;
      flows.insert("from " + denial.from + " to " + denial.to + " on port " +
                   std::to_string(denial.port) + '/' + denial.protocol);
    }
    if (flows.empty()) return;
    add({Severity::degraded, Reason::policy_denied,
         "network policy has denied connections " +
             some_of(std::vector<std::string>{flows.begin(), flows.end()}, kMaxNamedNodes)});
  }

  const DiagnosisInput& input_;
  api::App app_;
  std::vector<AppFinding> findings_;  // sorted at the end
  bool blames_node_ = false;
  std::map<std::string, std::pair<Reason, std::string>> failing_backends_;  // by task ID
};

}  // namespace

api::App diagnose_app(const DiagnosisInput& input) {
  return AppDiagnosis{input}.run();
}

}  // namespace muster::daemon
