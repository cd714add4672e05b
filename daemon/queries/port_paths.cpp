#include "daemon/queries/port_paths.hpp"

#include <algorithm>
#include <array>
#include <sstream>
#include <string_view>
#include <utility>

#include "base/policy_labels.hpp"
#include "base/preference.hpp"

namespace muster::daemon {
namespace {

/// A node probes this many of its own backends of the VIP, since any of them can be restarting.
constexpr std::size_t kMaxOwnVipBackends = 32;
constexpr std::array<std::string_view, 4> kPortKindNames{"agent", "host", "mapped", "container"};
constexpr std::string_view kVipBackendDetail = "vip";  // replaces the error in a "busy" line

/// One line of a response. The outcome is "open", "closed" or "busy" for the node's own ports,
/// "refused" or "unreachable" for those of other nodes, or "untested". With the kind "tunnel", it
/// is "silent", and `node` is the sender.
struct PortResult {
  std::string from = {};
  std::string outcome = {};
  std::string kind = {};
  std::string node = {};
  std::string endpoint = {};
  std::string error = {};
};

std::vector<PortResult> parse_port_results(const std::map<std::string, std::string>& responses) {
  std::vector<PortResult> results;
  for (const auto& [from, text] : responses) {
    std::istringstream lines{text};
    for (std::string line; std::getline(lines, line);) {
      std::istringstream words{line};
      PortResult result{.from = from};
      if (!(words >> result.outcome >> result.kind >> result.node >> result.endpoint)) continue;
      std::getline(words >> std::ws, result.error);
      results.push_back(std::move(result));
    }
  }
  return results;
}

std::string port_line(const std::string& outcome, const PortTarget& target,
                      std::string_view detail) {
  return outcome + ' ' + std::string{kPortKindNames.at(static_cast<std::size_t>(target.kind))} +
         ' ' + target.node + ' ' + to_string(target.endpoint) + ' ' + std::string{detail} + '\n';
}

/// `is_open` is true if the port works on its own node.
bool is_port_blocked(const PortResult& result, bool is_open) {
  // Failure detection takes a refusal as proof that the host is up.
  if (result.kind == "agent") return result.outcome == "unreachable";
  // A host refuses connections to a task that has ended, but a removed container is silent.
  if (result.outcome == "unreachable") return is_open || result.kind == "host";
  return result.outcome == "refused" && is_open;
}

std::string port_remedy(const PortResult& result) {
  const std::string allow = "allow TCP from " + result.from + " to ";
  if (result.kind == "agent") {
    return allow + result.endpoint + " (node.agent), or a daemon crash looks like a host failure";
  }
  if (result.kind == "container") {
    return "run `muster check` on " + result.from + " and " + result.node +
           "; an overlay network needs UDP port network.port (by default 64000) between them";
  }
  return allow + "the tasks' ports (by default 31000-32000) on " + result.node +
         (result.kind == "mapped" ? ", and let it forward them (net.ipv4.ip_forward, firewall)"
                                  : "");
}

/// Returns true if the task has its own network namespace.
bool has_container_address(const Task& task) {
  return std::ranges::any_of(task.addresses, [&task](const IpAddress& address) {
    return std::ranges::count(task.agent_addresses, address) == 0;
  });
}

PortKind task_port_kind(const Task& task, const Endpoint& endpoint) {
  if (std::ranges::count(task.agent_addresses, endpoint.address) == 0) return PortKind::container;
  return has_container_address(task) ? PortKind::mapped : PortKind::host;
}

}  // namespace

PortSample::PortSample(const Member& self, const std::vector<Member>& peers, std::string vip)
    : vip_{std::move(vip)} {
  add_host(self, true);
  for (const Member& peer : peers) {
    if (peer.status == MemberStatus::alive) add_host(peer, false);
  }
}

void PortSample::add_host(const Member& member, bool is_own) {
  if (member.endpoints.empty()) return;
  for (const Endpoint& at : member.endpoints) host_by_address_.emplace(at.address, hosts_.size());
  if (member.agent_endpoint) {
    host_by_address_.emplace(member.agent_endpoint->address, hosts_.size());
  }
  hosts_.push_back({.member = member, .is_own = is_own});
}

PortSample::Host* PortSample::find_host(const std::vector<IpAddress>& addresses) {
  for (const IpAddress& address : addresses) {
    const auto found = host_by_address_.find(address);
    if (found != host_by_address_.end()) return &hosts_[found->second];
  }
  return nullptr;
}

void PortSample::add(const Agent& agent) {
  if (Host* const host = find_host(agent.addresses)) host->has_agent = true;
}

void PortSample::add(const Task& task) {
  Host* const host = find_host(task.agent_addresses);
  if (host == nullptr || preference_of(task) != TaskPreference::serving) return;
  // Nodes need not have routes in the other address family.
  const Family family = host->member.endpoints.front().address.family();
  const auto is_tested_vip = [this](const VipLabel& label) {
    return label.protocol == Protocol::tcp && to_string(label) == vip_;
  };
  for (const TaskPort& port : task.ports) {
    if (std::ranges::count(port.vips, Protocol::tcp, &VipLabel::protocol) == 0) continue;
    for (const Endpoint& endpoint : port.endpoints) {
      if (endpoint.address.family() != family) continue;
      host->backends.emplace(
          endpoint, PortTarget{.endpoint = endpoint,
                               .kind = task_port_kind(task, endpoint),
                               .has_group = has_group_label(*task.edge_labels),
                               .is_vip_backend = std::ranges::any_of(port.vips, is_tested_vip)});
    }
  }
}

std::vector<PortTarget> PortSample::targets() const {
  std::vector<PortTarget> targets;
  for (const Host& host : hosts_) {
    const auto select = [&](PortTarget target) {
      target.node = host.member.address();
      target.is_own = host.is_own;
      targets.push_back(std::move(target));
    };
    if (host.has_agent && host.member.agent_endpoint) {
      select({.endpoint = *host.member.agent_endpoint, .kind = PortKind::agent});
    }
    std::set<PortKind> seen_kinds;
    std::size_t vip_backends = 0;
    const PortTarget* highest = nullptr;  // if it is not selected for another reason
    for (const auto& [endpoint, backend] : host.backends) {
      const bool is_first = seen_kinds.insert(backend.kind).second;
      const bool is_for_vip =
          backend.is_vip_backend && ++vip_backends <= (host.is_own ? kMaxOwnVipBackends : 1);
      if (is_first || is_for_vip) select(backend);
      if (backend.kind != PortKind::container)
        highest = is_first || is_for_vip ? nullptr : &backend;
    }
    if (highest != nullptr) select(*highest);
  }
  return targets;
}

std::string encode_port_result(const PortTarget& target, std::optional<ProbeResult> result,
                               const std::string& error) {
  if (target.is_own && target.kind == PortKind::agent) return "";  // only its accept queue matters
  if (!result) return port_line("untested", target, error);
  if (*result == ProbeResult::accepted) return target.is_own ? port_line("open", target, "") : "";
  if (target.is_own) return target.is_vip_backend ? port_line("closed", target, "") : "";
  return port_line(*result == ProbeResult::refused ? "refused" : "unreachable", target, error);
}

std::string encode_busy_port(const PortTarget& target) {
  return port_line("busy", target, target.is_vip_backend ? kVipBackendDetail : "");
}

std::string encode_silent_tunnel(const std::string& sender, const Endpoint& tunnel) {
  return "silent tunnel " + sender + ' ' + to_string(tunnel) + " probes do not arrive\n";
}

PortFindings evaluate_port_results(const std::map<std::string, std::string>& responses) {
  const std::vector<PortResult> results = parse_port_results(responses);
  PortFindings findings;
  for (const auto& [node, text] : responses) findings.without_task.insert(node);
  std::set<std::string> open;
  std::set<std::string> busy;
  for (const PortResult& result : results) {
    if (result.outcome == "untested") findings.incomplete.insert(result.from);
    if (result.outcome == "closed") findings.closed_vip_backend = result.endpoint;
    if (result.outcome == "busy") {
      busy.insert(result.endpoint);
      if (result.error == kVipBackendDetail) findings.busy_vip_backend = result.endpoint;
    }
    if (result.outcome != "open") continue;
    open.insert(result.endpoint);
    // A container's own address is behind the tunnel, and says nothing about the host's ports.
    if (result.kind != "container") findings.without_task.erase(result.from);
  }
  for (const PortResult& result : results) {
    if (result.kind == "tunnel") {
      findings.blocked.push_back({.from = result.node,
                                  .what = "tunnel",
                                  .to = result.endpoint,
                                  .why = result.error,
                                  .remedy = "allow UDP from " + result.node + " to " +
                                            result.endpoint + " (lb.direct_return)"});
    }
    if (!is_port_blocked(result, open.contains(result.endpoint))) continue;
    // A full accept queue does not explain a refusal or an ICMP error.
    if (busy.contains(result.endpoint) && result.error == kProbeTimedOut) {
      (result.kind == "agent" ? findings.busy_agents : findings.busy_tasks).insert(result.endpoint);
      continue;
    }
    findings.blocked.push_back({.from = result.from,
                                .what = result.kind == "agent" ? "agent" : "task",
                                .to = result.endpoint,
                                .why = result.error,
                                .remedy = port_remedy(result)});
  }
  return findings;
}

std::vector<FailedCheck> confirm_blocked_paths(const std::vector<FailedCheck>& first,
                                               const std::vector<FailedCheck>& second) {
  std::set<std::pair<std::string, std::string>> suspected;
  for (const FailedCheck& check : first) suspected.emplace(check.from, check.to);
  std::set<std::string> remedies;  // each names both nodes
  std::vector<FailedCheck> confirmed;
  for (const FailedCheck& check : second) {
    if (suspected.contains({check.from, check.to}) && remedies.insert(check.remedy).second) {
      confirmed.push_back(check);
    }
  }
  return confirmed;
}

}  // namespace muster::daemon
