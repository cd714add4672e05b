#include "daemon/policy/policy_summary.hpp"

#include <algorithm>
#include <iterator>
#include <map>
#include <set>
#include <tuple>

#include "base/app_name.hpp"
#include "base/text.hpp"
#include "daemon/health/health.hpp"
#include "daemon/policy/denial_log.hpp"
#include "network/core/policy.hpp"

namespace muster::daemon {
namespace {

constexpr std::size_t kMaxListedDenials = 1000;

std::string suggested_entry(const api::PolicyDenial& denial) {
  const bool is_v6 = denial.source.contains(':');
  return (is_v6 ? '[' + denial.source + ']' : denial.source) + ':' + std::to_string(denial.port) +
         (denial.protocol == "udp" ? "/udp" : "");
}

/// Sums one list of all parts, most recent first. Sets `truncated` if it is too long.
std::vector<api::PolicyDenial> merge_denials(const std::vector<api::Policy>& parts,
                                             std::vector<api::PolicyDenial> api::Policy::*list,
                                             bool& truncated) {
  std::map<DenialKey, api::PolicyDenial> sums;
  for (const api::Policy& part : parts) {
    for (const api::PolicyDenial& row : part.*list) {
      const auto [sum, is_new] = sums.try_emplace(denial_key(row), row);
      if (is_new) continue;
      sum->second.packets += row.packets;
      sum->second.last_seconds = std::min(sum->second.last_seconds, row.last_seconds);
    }
  }
  std::vector<api::PolicyDenial> rows;
  rows.reserve(sums.size());
  for (auto& entry : sums) rows.push_back(std::move(entry.second));
  std::ranges::stable_sort(rows, {}, &api::PolicyDenial::last_seconds);
  truncated = truncated || rows.size() > kMaxListedDenials;
  rows.resize(std::min(rows.size(), kMaxListedDenials));
  return rows;
}

}  // namespace

void check_policy(std::vector<std::string> problems, bool rules_failed, HealthReport& report) {
  if (problems.empty()) return;
  if (problems.size() > kMaxListed) {
    problems.resize(kMaxListed);
    problems.emplace_back("run `muster policy` for more");
  }
  report.add("policy", rules_failed ? Level::bad : Level::warn, join(problems, ". "),
             rules_failed ? Gate::closed : Gate::open);
}

void keep_policy_of_app(api::Policy& policy, std::string_view app) {
  const std::string task_name = marathon_task_name(app);
  const auto is_other = [&](const std::string& name) {
    // A container of a pod is listed as `/pod/container`, and also matches its own name.
    return !equals_ignoring_case(name.substr(name.rfind('/') + 1), task_name) &&
           !equals_ignoring_case(marathon_task_name(name), task_name);
  };
  std::erase_if(policy.apps, [&](const api::PolicyApp& row) { return is_other(row.app); });
  std::erase_if(policy.denied, [&](const api::PolicyDenial& row) { return is_other(row.to); });
  std::erase_if(policy.local_callers,
                [&](const api::PolicyDenial& row) { return is_other(row.to); });
  std::erase_if(policy.unprotected, is_other);
}

api::Policy merge_policy_parts(const std::vector<api::Policy>& parts) {
  api::Policy all;
  std::map<std::tuple<std::string, std::string, std::string, bool>, api::PolicyApp> apps;
  std::set<std::string> unprotected;
  std::set<std::string> problems;
  for (const api::Policy& part : parts) {
    all.nodes.insert(all.nodes.end(), part.nodes.begin(), part.nodes.end());
    problems.insert(part.problems.begin(), part.problems.end());
    unprotected.insert(part.unprotected.begin(), part.unprotected.end());
    all.truncated = all.truncated || part.truncated;
    for (const api::PolicyApp& row : part.apps) {
      const auto [sum, is_new] =
          apps.try_emplace({row.app, row.group, row.allow, row.enforced}, row);
      if (!is_new) sum->second.containers += row.containers;
    }
  }
  for (auto& entry : apps) all.apps.push_back(std::move(entry.second));
  all.denied = merge_denials(parts, &api::Policy::denied, all.truncated);
  all.local_callers = merge_denials(parts, &api::Policy::local_callers, all.truncated);
  all.unprotected.assign(unprotected.begin(), unprotected.end());
  all.problems.assign(problems.begin(), problems.end());
  return all;
}

void suggest_allow_label(api::Policy& policy) {
  std::set<std::string> entries;
  for (const api::PolicyApp& app : policy.apps) {
    const auto labels = network::parse_policy(app.group, app.allow);
    if (!labels) continue;  // invalid labels allow nothing
    for (const network::AllowEntry& entry : labels->allow) entries.insert(to_string(entry));
  }
  std::vector<api::PolicyDenial> callers = policy.local_callers;
  std::ranges::copy_if(policy.denied, std::back_inserter(callers), api::is_accepted_client);
  const bool with_ports = entries.size() + callers.size() <= network::kMaxAllowEntries;
  std::set<std::string> without_group;
  for (const api::PolicyDenial& denial : callers) {
    if (denial.source.empty()) {
      without_group.insert(denial.from);
    } else if (!entries.contains(denial.source)) {
      entries.insert(with_ports ? suggested_entry(denial) : denial.source);
    }
  }
  for (const std::string& caller : without_group) {
    policy.problems.push_back("the caller " + caller +
                              " cannot be allowed because it has no group; give it a MUSTER_GROUP");
  }
  if (std::ranges::count(policy.apps, "", &api::PolicyApp::group) > 0) {
    policy.problems.emplace_back("MUSTER_ALLOW requires a MUSTER_GROUP; give the app one");
  }
  policy.suggestion = join(entries);
}

}  // namespace muster::daemon
