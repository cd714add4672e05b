#include "cli/show/policy.hpp"

#include <algorithm>
#include <map>

#include "api/policy.hpp"
#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/table.hpp"

namespace muster::cli {
namespace {

std::string show_policy_modes(const api::Policy& policy) {
  constexpr std::size_t kMaxNodesPerMode = 5;
  std::map<std::string, api::Strings> nodes;
  for (const api::PolicyNode& node : policy.nodes) nodes[node.mode].push_back(node.node);
  if (nodes.size() == 1 && nodes.contains("off")) {
    return "network policy is off, so all containers are open; set policy.mode to turn it on\n";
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
  return lines;
}

std::string show_policy(const api::Policy& policy) {
  Rows apps{{"APP", "GROUP", "MODE", "CONTAINERS", "ALLOW"}};
  for (const api::PolicyApp& app : policy.apps) {
    apps.push_back({app.app, app.group, app.enforced ? "enforce" : "audit",
                    std::to_string(app.containers), app.allow});
  }
  Rows denials{{"CALLER", "SOURCE", "TARGET", "PORT", "VERDICT", "PACKETS", "LAST"}};
  for (const api::PolicyDenial& denial : policy.denied) {
    denials.push_back({denial.from, denial.source.empty() ? "no group" : denial.source, denial.to,
                       std::to_string(denial.port) + '/' + denial.protocol,
                       denial.enforced ? "denied" : "audited", std::to_string(denial.packets),
                       span(std::optional{denial.last_seconds}) + " ago"});
  }
  std::string out = show_policy_modes(policy);
  for (const Rows* rows : {&apps, &denials}) {
    if (rows->size() > 1) out += '\n' + table(*rows);
  }
  const std::string problems = show_policy_problems(policy);
  return problems.empty() ? out : out + '\n' + problems;
}

bool has_no_policy_problem(const api::Policy& policy) {
  return policy.problems.empty();
}

}  // namespace

int policy(const Target& target) {
  return show_document<api::Policy>(target, "/v1/policy", show_policy, has_no_policy_problem);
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
  const auto document = api::from_json<api::Policy>(*response);
  print("\"MUSTER_ALLOW\": \"" + printable(*document.suggestion) + "\"\n");
  const std::string problems = show_policy_problems(document);
  for (const std::string_view line : split(problems, "\n")) complain(std::string{line});
  return kGood;
}

}  // namespace muster::cli
