#include "daemon/gossip/gossip_health.hpp"

#include <algorithm>
#include <utility>

#include "base/fields.hpp"
#include "base/gossip_tags.hpp"
#include "base/text.hpp"

namespace muster::daemon {
namespace {

/// Replicas converge well within this time.
constexpr std::chrono::seconds kMaxStateAge{60};
/// Within this time, a new node has contacted its seeds and the agents that the master lists.
constexpr std::chrono::seconds kJoinTime{5};
/// The gossip thread updates the age of the state less often than it is read.
constexpr Duration kStateAgeLag{500};
/// The oldest release whose nodes can share a cluster with this one.
constexpr std::string_view kOldestSupportedVersion = "0.9.0";

/// Returns the major and minor version. A missing number is 0.
std::pair<unsigned, unsigned> parse_version(std::string_view version) {
  const unsigned major = parse_number<unsigned>(take_field(version, '.')).value_or(0);
  return {major, parse_number<unsigned>(take_field(version, '.')).value_or(0)};
}

void check_versions(const GossipHealth& gossip, HealthReport& report) {
  if (gossip.unsupported_nodes.empty()) return;
  report.warn("old_release", "Tasks, drains and network policy may not apply on " +
                                 some_of(gossip.unsupported_nodes, kMaxListed) +
                                 ", because muster is older than " +
                                 std::string{kOldestSupportedVersion} + " there; upgrade it");
}

/// A node that has never had peers may be the first of its cluster.
bool lacks_peers(const GossipHealth& gossip) {
  return gossip.had_peers && !gossip.has_joined;
}

/// Distinguishes this node's own partition from an outage of other nodes.
bool is_disconnected(const GossipHealth& gossip) {
  return gossip.isolated ||
         (gossip.alive <= 1 && (lacks_peers(gossip) || !gossip.rejection.empty()));
}

void check_down_nodes(const GossipHealth& gossip, HealthReport& report) {
  DownNodes::Addresses down = gossip.down;
  std::map<std::string, std::vector<std::string>> rejected;  // by cause
  for (const auto& [peer, cause] : gossip.failed_handshakes) {
    const auto count = std::erase(down.hosts, peer) + std::erase(down.daemons, peer);
    if (count > 0) rejected[cause].push_back(peer);
  }
  std::vector<std::string> parts;
  parts.reserve(rejected.size() + 2);
  for (const auto& [cause, peers] : rejected) {
    parts.push_back("Cannot exchange gossip with " + some_of(peers, kMaxListed) + ": " + cause);
  }
  if (!down.hosts.empty()) {
    parts.push_back(plural(down.hosts.size(), "host is", "hosts are") +
                    " unreachable: " + some_of(down.hosts, kMaxListed));
  }
  if (!down.daemons.empty()) {
    parts.push_back(plural(down.daemons.size(), "daemon is unreachable although its host is up",
                           "daemons are unreachable although their hosts are up") +
                    ": " + some_of(down.daemons, kMaxListed));
  }
  if (!parts.empty()) report.warn("nodes_down", join(parts, "; "));
}

void check_cluster_conflict(const GossipHealth& gossip, HealthReport& report) {
  if (gossip.other_leaders.empty()) return;
  std::vector<std::string> others;
  others.reserve(gossip.other_leaders.size());
  for (const auto& [node, leader] : gossip.other_leaders) {
    others.push_back("node " + node + " follows " + describe_leader(leader));
  }
  report.warn("cluster_conflict",
              "This node follows " + describe_leader(gossip.leader) + ", but " +
                  some_of(others, kMaxListed) +
                  ". The nodes do not exchange state; check mesos.masters and gossip.join on "
                  "both, and give each cluster its own gossip.cluster and key",
              lacks_peers(gossip) ? Gate::closed : Gate::open);
}

/// Returns the advice for a node that reaches no other node.
std::string partition_fix(const GossipHealth& gossip) {
  if (!gossip.rejection.empty()) {
    return "; other nodes reject this node: " + gossip.rejection +
           (gossip.key_id.empty() ? "" : " (this node uses key " + gossip.key_id + ')');
  }
  return "; check that UDP and TCP port " + std::to_string(gossip.port) +
         " is open between the nodes";
}

void check_signing(const GossipHealth& gossip, HealthReport& report) {
  if (!gossip.signing_error.empty()) {
    report.warn("gossip", "This node cannot become the publisher: " + gossip.signing_error,
                Gate::closed);
  }
  if (gossip.untrusted_publisher.empty()) return;
  report.warn("gossip",
              "Node " + gossip.untrusted_publisher +
                  " is the publisher, but gossip.publishers on this node does not list its key",
              Gate::closed);
}

/// Returns the step that this process has yet to complete until it has joined its peers and has the
/// publisher's current state, or an empty string.
std::string pending_join_step(const GossipHealth& gossip) {
  if (lacks_peers(gossip) && gossip.alive > 1) {
    return "the other nodes follow another Mesos leader; check mesos.masters and gossip.join";
  }
  if (is_disconnected(gossip)) return "this node reaches none of its peers" + partition_fix(gossip);
  if (gossip.is_publisher) {
    const bool is_looking = !gossip.has_joined && gossip.listening_for < kJoinTime;
    return is_looking ? "this node is still looking for other nodes" : "";
  }
  const Duration limit = std::min<Duration>(gossip.publisher_live_for, kMaxStateAge);
  if (!gossip.publisher.empty() && gossip.state_age + kStateAgeLag < limit) return {};
  return "this node does not have the publisher's current state yet" + reason_suffix(gossip.error);
}

}  // namespace

std::string describe_leader(const MesosLeader& leader) {
  if (!leader.is_known()) return "an unidentified Mesos leader";
  return "the Mesos leader " + leader.address + " (ID " + leader.id + ')';
}

std::vector<std::string> find_unsupported_nodes(const std::vector<Member>& members) {
  const auto oldest = parse_version(kOldestSupportedVersion);
  std::vector<std::string> nodes;
  for (const Member& member : members) {
    const std::string_view version = member.tag(kVersionTag).value_or("unknown version");
    if (member.status == MemberStatus::alive && parse_version(version) < oldest) {
      nodes.push_back(member.address() + " (" + std::string{version} + ')');
    }
  }
  return nodes;
}

DownNodes::Addresses DownNodes::update(const std::vector<Member>& members, TimePoint now) {
  Addresses down;
  std::map<NodeId, TimePoint> down_since;
  for (const Member& member : members) {
    if (member.status == MemberStatus::daemon_down) down.daemons.push_back(member.address());
    if (member.status != MemberStatus::host_down) continue;
    const auto previous = down_since_.find(member.id);
    const TimePoint since = previous == down_since_.end() ? now : previous->second;
    down_since.emplace(member.id, since);
    if (now - since < kRemovedAfter) down.hosts.push_back(member.address());
  }
  down_since_ = std::move(down_since);
  return down;
}

std::string partition_text(const GossipHealth& gossip) {
  if (gossip.duplicate_id) return {};
  const std::size_t reachable = gossip.alive - std::min<std::size_t>(gossip.alive, 1);
  const std::size_t hosts = gossip.down.hosts.size();
  const std::size_t unreachable = hosts + gossip.down.daemons.size();
  const std::string fix = partition_fix(gossip);
  if (gossip.isolated || (reachable == 0 && unreachable > 1)) {
    return "This node is partitioned from the cluster: all other nodes are unreachable" + fix;
  }
  if (reachable == 0 && !gossip.rejection.empty()) {
    return "This node is partitioned from the cluster" + fix;
  }
  if (reachable == 0 && unreachable == 0 && !gossip.error.empty()) {
    return "This node has not joined the cluster: " + gossip.error + fix;
  }
  if (hosts <= 2 || hosts <= gossip.alive) return {};
  return "Possible network partition: this node reaches only " + std::to_string(reachable) +
         " of " + std::to_string(reachable + unreachable) + " other nodes" + fix;
}

void check_gossip(const GossipHealth& gossip, HealthReport& report) {
  if (gossip.duplicate_id) {
    return report.fail("gossip", "This node has stopped participating in gossip: " + gossip.error,
                       Gate::closed);
  }
  const std::string partition = partition_text(gossip);
  // The replicas of different clusters never converge.
  const bool stale = gossip.state_age > kMaxStateAge && gossip.other_leaders.empty();
  if (!partition.empty()) {
    report.fail("cut_off", partition, is_disconnected(gossip) ? Gate::closed : Gate::open);
  } else if (!gossip.error.empty()) {
    // A recent state_age proves nothing here, because the peer that agrees may be stale too.
    report.add("gossip", stale || !gossip.has_state ? Level::bad : Level::warn,
               "This node cannot synchronize state with the other nodes: " + gossip.error,
               gossip.alive > 1 ? Gate::closed : Gate::open);
  } else if (stale) {
    report.fail("gossip",
                "This node's state differs from that of the other nodes; restart the daemon to "
                "resynchronize (connections are not interrupted)");
  }
  check_signing(gossip, report);
  check_cluster_conflict(gossip, report);
  check_versions(gossip, report);
  if (std::string step = pending_join_step(gossip); !step.empty()) {
    report.pending.push_back(std::move(step));
  }
  if (partition.empty()) check_down_nodes(gossip, report);
}

}  // namespace muster::daemon
