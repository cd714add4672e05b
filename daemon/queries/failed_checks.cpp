#include "daemon/queries/failed_checks.hpp"

#include <map>
#include <utility>

namespace muster::daemon {
namespace {

using MembersByAddress = std::map<std::string, const Member*>;

MembersByAddress index_by_address(const std::vector<Member>& members) {
  MembersByAddress index;
  for (const Member& member : members) {
    if (member.endpoints.empty()) continue;
    const Member*& entry = index[member.endpoints.front().address.to_string()];
    // A replaced node has the address of its successor.
    if (entry == nullptr || member.status == MemberStatus::alive) entry = &member;
  }
  return index;
}

/// Returns the address of the node that a check tested, or an empty string for a VIP.
std::string target_address(const FailedCheck& check) {
  if (check.what == "udp" || check.what == "answer") return check.to;
  if (check.what != "tcp") return {};
  const auto endpoint = Endpoint::parse(check.to);
  return endpoint ? endpoint->address.to_string() : std::string{};
}

bool was_refused(const FailedCheck& check) {
  return check.what == "tcp" && check.why.contains("refused");
}

/// Returns the status of each node that is down according to both gossip and a TCP check. Gossip
/// alone is not enough: it also marks a daemon as down if a firewall blocks only UDP.
std::map<std::string, MemberStatus> find_down_nodes(const std::vector<FailedCheck>& checks,
                                                    const MembersByAddress& members) {
  std::map<std::string, MemberStatus> down;
  for (const FailedCheck& check : checks) {
    const auto member = members.find(target_address(check));
    if (check.what != "tcp" || member == members.end()) continue;
    const MemberStatus status = member->second->status;
    if (status == (was_refused(check) ? MemberStatus::daemon_down : MemberStatus::host_down)) {
      down.emplace(member->first, status);
    }
  }
  return down;
}

std::string gossip_port(const std::string& address, const MembersByAddress& members) {
  const auto member = members.find(address);
  if (member == members.end()) return {};
  return std::to_string(member->second->endpoints.front().port.number());
}

std::string udp_remedy(const FailedCheck& check, const MembersByAddress& members) {
  const std::string from_port = gossip_port(check.from, members);
  const std::string to_port = gossip_port(check.to, members);
  const std::string ports = from_port.empty() || to_port.empty() ? "on the gossip port"
                            : from_port == to_port               ? "port " + to_port
                                                   : "ports " + from_port + " and " + to_port;
  return "allow UDP " + ports + " (gossip.listen) between " + check.from + " and " + check.to +
         " in both directions";
}

std::string remedy_for(const FailedCheck& check, const MembersByAddress& members) {
  if (check.what == "answer") return {};
  // A daemon that is alive listens, so the refusal comes from a firewall.
  const auto member = members.find(target_address(check));
  const bool is_alive = member != members.end() && member->second->status == MemberStatus::alive;
  if (was_refused(check) && !is_alive) return "start muster on " + check.to;
  if (check.what == "tcp") return "allow TCP from " + check.from + " to " + check.to;
  if (check.what == "udp") return udp_remedy(check, members);
  if (check.what == "vip") return "run `muster trace " + check.to + "` on " + check.from;
  return "run `muster resolv check` on " + check.from + "; see docs/runbook.md#a-name-is-not-found";
}

}  // namespace

std::vector<FailedCheck> explain_failures(
    std::vector<FailedCheck> checks, const std::vector<Member>& members,
    const std::map<std::string, std::string>& failed_handshakes) {
  const MembersByAddress by_address = index_by_address(members);
  const auto down_nodes = find_down_nodes(checks, by_address);
  std::vector<FailedCheck> explained;
  for (FailedCheck& check : checks) {
    const auto down = down_nodes.find(target_address(check));
    const auto rejection = failed_handshakes.find(target_address(check));
    if (rejection != failed_handshakes.end()) {
      if (check.what != "answer") continue;
      check.why = "the gossip handshake fails";
      check.remedy = rejection->second;
    } else if (down == down_nodes.end()) {
      check.remedy = remedy_for(check, by_address);
    } else if (check.what != "answer") {
      continue;
    } else if (down->second == MemberStatus::host_down) {
      check.why = "the host is down";
      check.remedy = "start the host " + check.to + ", or restore its network connection";
    } else {
      check.why = "the host is up, but its daemon is not running";
      check.remedy = "start muster on " + check.to;
    }
    explained.push_back(std::move(check));
  }
  return explained;
}

}  // namespace muster::daemon
