#include "cli/show/policy.hpp"

#include <algorithm>
#include <map>

#include "api/policy.hpp"
#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/show/diagnosis.hpp"
#include "cli/table.hpp"

namespace muster::cli {
namespace {

std::string show_policy_modes(const api::Policy& policy) {
  constexpr std::size_t kMaxNodesPerMode = 5;
  std::map<std::string, api::Strings> nodes;
  for (const api::PolicyNode& node : policy.nodes) nodes[node.mode].push_back(node.node);
  if (nodes.size() == 1 && nodes.contains("off")) {
    return "network policy is off, so all containers are open; the first MUSTER_GROUP label turns "
           "it on, unless policy.mode is off\n";
  }
  Rows rows{{"MODE", "NODES"}};
  for (const auto& [mode, names] : nodes) rows.push_back({mode, some_of(names, kMaxNodesPerMode)});
  return table(rows) + (policy.apps.empty() ? "\nno running container has a MUSTER_GROUP\n" : "");
}

std::string show_policy_problems(const api::Policy& policy) {
  std::string lines;
  for (const std::string& text : policy.problems) lines += "problem: " + printable(text) + '\n';
  for (const api::UnreachableNode& node : policy.unheard) {
    lines += "incomplete: " + printable(node.node) + ' ' + printable(node.why) + '\n';
  }
  if (policy.truncated) lines += "incomplete: there were too many callers or ports to record\n";
  return lines;
}

std::string describe_source(const api::PolicyDenial& denial) {
  if (denial.kind == "unidentified") return "unidentified";
  if (denial.kind == "probe") return "muster's probe";
  return denial.source.empty() ? "no group" : denial.source;
}

std::string describe_verdict(const api::PolicyDenial& denial) {
  return std::string{denial.enforced ? "denied" : "audited"} +
         (denial.kind == "egress" ? " egress" : "");
}

std::string describe_caller(const api::PolicyDenial& caller) {
  return printable(caller.from + " (" + describe_source(caller) + ") to port " +
                   std::to_string(caller.port) + '/' + caller.protocol + ", " +
                   span(std::optional{caller.last_seconds}) + " ago");
}

/// Returns a line for each caller that the suggestion includes, and for each denied one.
std::string show_evidence(const api::Policy& policy) {
  std::string included;
  std::string denied;
  for (const api::PolicyDenial& caller : policy.denied) {
    if (is_accepted_client(caller) && !caller.source.empty()) {
      included += "included: " + describe_caller(caller) + '\n';
    } else if (caller.kind != "probe" && !is_accepted_client(caller)) {
      denied += "not included, " + describe_verdict(caller) + ": " + describe_caller(caller) + '\n';
    }
  }
  for (const api::PolicyDenial& caller : policy.local_callers) {
    included += "included, on the app's node: " + describe_caller(caller) + '\n';
  }
  return included + denied;
}

std::string show_policy(const api::Policy& policy) {
  Rows apps{{"APP", "GROUP", "MODE", "CONTAINERS", "ALLOW"}};
  for (const api::PolicyApp& app : policy.apps) {
    const char* const mode =
        std::ranges::count(policy.unprotected, app.app) > 0 ? "partial" : "enforce";
    apps.push_back({app.app, app.group.empty() ? "-" : app.group, app.enforced ? mode : "audit",
                    std::to_string(app.containers), app.allow});
  }
  Rows denials{{"CALLER", "SOURCE", "TARGET", "PORT", "VERDICT", "PACKETS", "LAST"}};
  for (const api::PolicyDenial& denial : policy.denied) {
    denials.push_back({denial.from, describe_source(denial), denial.to,
                       std::to_string(denial.port) + '/' + denial.protocol,
                       describe_verdict(denial), std::to_string(denial.packets),
                       span(std::optional{denial.last_seconds}) + " ago"});
  }
  std::string out = show_policy_modes(policy);
  for (const Rows* rows : {&apps, &denials}) {
    if (rows->size() > 1) out += '\n' + table(*rows);
  }
  if (!policy.unprotected.empty()) {
    out += "\nunprotected: " + printable(join(policy.unprotected)) + '\n';
  }
  const std::string problems = show_policy_problems(policy);
  return problems.empty() ? out : out + '\n' + problems;
}

api::Policy with_app_ids(api::Policy policy, const Target& target) {
  std::vector<std::string*> names;
  for (auto* list : {&policy.denied, &policy.local_callers}) {
    for (api::PolicyDenial& denial : *list) names.insert(names.end(), {&denial.from, &denial.to});
  }
  for (api::PolicyApp& app : policy.apps) names.push_back(&app.app);
  for (std::string& app : policy.unprotected) names.push_back(&app);
  replace_with_app_ids(target, names);
  return policy;
}

}  // namespace

int policy(const Target& target) {
  const auto response = ask_daemon(target, "/v1/policy");
  if (!response) return complain(target, response.error());
  const auto document = api::from_json<api::Policy>(*response);
  if (target.json) {
    print_json(*response);
  } else {
    print(show_policy(with_app_ids(document, target)));
  }
  return document.problems.empty() ? kGood : kTrouble;
}

int suggest_policy(const Target& target, const std::string& app) {
  if (trim(app).empty())
    return complain("expected an app, as in `muster policy suggest db`", kUsage);
  const auto response = ask_daemon(target, "/v1/policy?app=" + escaped(app));
  if (!response && response.error().status == kHttpNotFound) return complain(response.error().said);
  if (!response) return complain(target, response.error());
  if (target.json) {
    print_json(*response);
    return kGood;
  }
  const auto document = with_app_ids(api::from_json<api::Policy>(*response), target);
  print("\"MUSTER_ALLOW\": \"" + printable(*document.suggestion) + "\"\n");
  const std::string notes = show_evidence(document) + show_policy_problems(document);
  for (const std::string_view line : split(notes, "\n")) complain(std::string{line});
  return kGood;
}

}  // namespace muster::cli
