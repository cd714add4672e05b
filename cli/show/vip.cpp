#include <algorithm>

#include "cli/ask.hpp"
#include "cli/show/backend_states.hpp"
#include "cli/show/find_vip.hpp"
#include "cli/table.hpp"

namespace muster::cli {
namespace {

using api::BackendState;

std::string in_short(const std::vector<BackendState>& states, bool quarantined) {
  if (quarantined) return "the kernel rejected this VIP; see the daemon's log for the reason";
  const auto count = [&](std::string_view state) {
    return std::ranges::count(states, state, &BackendState::state);
  };
  const auto in = count("in");
  std::string line = in == 0   ? "refuses connections: no backend is available"
                     : in == 1 ? "1 backend receives connections"
                               : std::to_string(in) + " backends receive connections";
  for (const char* state : {"pending", "ejected", "standby", "draining", "out", "missing"}) {
    if (const auto n = count(state); n > 0) line += ", " + std::to_string(n) + ' ' + state;
  }
  return line;
}

/// Returns the VIP's balancing policy in label syntax, or an empty string if the daemon does not
/// report one.
std::string describe_policy(const api::Vip& vip) {
  if (vip.policy.empty() || vip.affinity_seconds == 0) return vip.policy;
  return vip.policy + ", affinity=" + std::to_string(vip.affinity_seconds) + 's';
}

std::string shown(const api::Vip& vip, const std::vector<BackendState>& states) {
  Rows rows{{"  BACKEND", "STATE", "CONNECTIONS", "REASON", "TASK"}};
  for (const BackendState& row : states) {
    const bool known = !row.endpoint.empty();
    rows.push_back({"  " + (known ? row.endpoint : "-"), row.state,
                    known ? std::to_string(row.connections) : "", row.why, row.task});
  }
  const std::string plan = dry_run_notice(vip);
  const std::string policy = describe_policy(vip);
  return printable(label_of(vip)) + "  " + vip.address +
         (policy.empty() ? "" : "\n  policy: " + printable(policy)) + "\n  " +
         (plan.empty() ? "" : plan + "  ") + in_short(states, vip.quarantined) + "\n\n" +
         table(rows);
}

}  // namespace

int vip(const Target& target, const std::string& name) {
  const auto response = ask_daemon(target, "/v1/vips");
  if (!response) return complain(target, response.error());
  const auto vips = api::from_json<api::Vips>(*response);
  const auto found = find_vips(vips, name);
  if (found.empty()) return complain(why_no_vip(target, vips, name));
  bool good = true;
  std::vector<api::VipReport> all;
  std::string page;
  for (const api::Vip& vip : found) {
    const auto tasks = ask_daemon(target, "/v1/tasks?vip=" + escaped(label_of(vip)));
    if (!tasks) return complain(target, tasks.error());
    const auto states = backend_states(vip, api::from_json<api::Tasks>(*tasks));
    const bool taking = std::ranges::any_of(states, &BackendState::takes_connections);
    good = good && taking && !vip.quarantined;
    all.push_back({vip.vip, vip.protocol, vip.address, vip.quarantined, *vip.planned,
                   describe_policy(vip), states});
    page += (page.empty() ? "" : "\n") + shown(vip, states);
  }
  if (target.json) {
    print_json(api::to_json(all));
  } else {
    print(page);
  }
  return good ? kGood : kTrouble;
}

}  // namespace muster::cli
