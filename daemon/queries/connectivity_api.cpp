// /v1/connectivity: every node probes the other nodes, one VIP and that VIP's name.
// `muster connectivity` shows the failed paths and their remedies.

#include <algorithm>
#include <map>
#include <sstream>
#include <utility>

#include "api/queries.hpp"
#include "base/policy_labels.hpp"
#include "daemon/gossip/capabilities.hpp"
#include "daemon/gossip/gossip_module.hpp"
#include "daemon/http/router.hpp"
#include "daemon/queries/connectivity_probe.hpp"
#include "daemon/queries/failed_checks.hpp"
#include "daemon/queries/query_module.hpp"
#include "daemon/state/cluster_state.hpp"

namespace muster::daemon {
namespace {

constexpr const char* kProbeTopic = "reach";
constexpr Duration kProbeTimeout{9'000};
constexpr std::size_t kMaxFailureBytes = std::size_t{64} * 1024;
constexpr const char* kPingTopic = "here";  // the response is empty
constexpr Duration kPingTimeout{2'000};
constexpr std::size_t kMaxPingBytes = 100;
constexpr std::size_t kMaxProbedNodes = 250;  // by each node

/// Returns a named TCP VIP that has a usable backend, or an empty string. With `unprotected`,
/// skips the tasks that network policy may close to nodes.
std::string choose_vip(const cluster::Table& view, bool unprotected) {
  for (const auto& [key, task] : view.tasks()) {
    if (task->host_down || backend_weight(*task).value_or(0) == 0) continue;
    if (unprotected && has_group_label(*task->edge_labels)) continue;
    for (const TaskPort& port : task->ports) {
      for (const VipLabel& label : port.vips) {
        const bool named = std::holds_alternative<VipName>(label.host);
        if (named && label.protocol == Protocol::tcp && !port.endpoints.empty()) {
          return to_string(label);
        }
      }
    }
  }
  return {};
}

/// Returns the members that follow this node in ID order, so that all nodes are probed equally
/// often. Includes the members that are down.
std::vector<Member> nodes_to_probe(const GossipModule& gossip) {
  const gossip::MemberList members = gossip.advertised_members();
  const auto own = std::ranges::find(*members, gossip.self(), &Member::id);
  const auto start = static_cast<std::size_t>(own - members->begin());
  std::vector<Member> nodes;
  for (std::size_t i = 1; i < members->size() && nodes.size() < kMaxProbedNodes; ++i) {
    const Member& member = (*members)[(start + i) % members->size()];
    if (member.status != MemberStatus::left && !member.endpoints.empty()) nodes.push_back(member);
  }
  return nodes;
}

ProbeTargets probe_targets(const QueryModule::Dependencies& modules, const std::string& vip) {
  ProbeTargets targets;
  for (const Member& node : nodes_to_probe(modules.gossip)) {
    targets.nodes.push_back(node.endpoints.front());
  }
  // Only a known VIP is probed, so that a query cannot make this node connect elsewhere.
  const std::size_t colon = vip.rfind(':');
  if (colon == std::string::npos) return targets;
  const auto port = Port::parse(std::string_view{vip}.substr(colon + 1));
  const auto known = modules.state.view().vips().get(VipName{vip.substr(0, colon)});
  if (!port || known == nullptr || !(known->v4 || known->v6)) return targets;
  targets.vip = Endpoint{known->v4 ? *known->v4 : *known->v6, *port};
  targets.vip_name = vip.substr(0, colon) + std::string{kVipSuffix};
  return targets;
}

/// Pings the other nodes over UDP, and calls `done` with `failures` plus those of the pings.
void ping_nodes(GossipModule& gossip, std::string failures, const ProbeDone& done) {
  gossip::Node* const node = gossip.queries().node();
  if (node == nullptr) return done(failures);
  std::map<NodeId, std::string> addresses;
  std::vector<NodeId> recipients;
  for (const Member& member : nodes_to_probe(gossip)) {
    if (member.status != MemberStatus::alive) {
      failures += "udp " + member.address() + " is marked down by gossip\n";
    } else if (has_capability(member, kQueriesCapability)) {
      addresses.emplace(member.id, member.address());
      recipients.push_back(member.id);
    }
  }
  node->ask(std::move(recipients), kPingTopic, kMaxPingBytes, kPingTimeout,
            [addresses, failures, done](const std::vector<gossip::NodeReply>& replies) mutable {
              for (const gossip::NodeReply& reply : replies) {
                if (reply.heard != gossip::Heard::silence) continue;
                failures += "udp " + addresses.at(reply.node) + " timed out\n";
              }
              done(std::move(failures));
            });
}

void parse_failures(const NodeResponse& node, const std::string& vip,
                    std::vector<FailedCheck>& out) {
  std::istringstream lines{node.text};
  for (std::string what; lines >> what;) {
    FailedCheck check{.from = node.address, .what = what, .to = vip, .why = {}};
    if (what == "tcp" || what == "udp") lines >> check.to;
    std::getline(lines >> std::ws, check.why);
    out.push_back(std::move(check));
  }
}

api::Connectivity summarize_probes(const std::string& vip, const std::vector<NodeResponse>& nodes,
                                   const std::vector<Member>& members, const GossipHealth* health) {
  const std::string& self = std::ranges::find(nodes, true, &NodeResponse::self)->address;
  std::vector<FailedCheck> checks;
  std::size_t responded = 0;
  for (const NodeResponse& node : nodes) {
    if (node.result == QueryResult::ok) {
      ++responded;
      parse_failures(node, vip, checks);
    } else if (node.status != MemberStatus::left) {
      checks.push_back(
          {.from = self, .what = "answer", .to = node.address, .why = failure_reason(node)});
    }
  }
  const GossipHealth gossip = health == nullptr ? GossipHealth{} : *health;
  std::vector<api::FailedPath> failed;
  for (const FailedCheck& check : explain_failures(checks, members, gossip.failed_handshakes)) {
    failed.push_back({check.from, check.to, check.what, check.why, check.remedy});
  }
  // A node that has never joined knows no peers to test.
  if (const std::string partition = partition_text(gossip); failed.empty() && !partition.empty()) {
    failed.push_back({self, "other nodes", "answer", partition, "run `muster status` on " + self});
  }
  return {.good = failed.empty(),
          .nodes = responded,
          .tries = kMaxProbedNodes,
          .vip = vip,
          .failed = std::move(failed)};
}

asio::awaitable<Reply> query_connectivity(GossipModule* gossip, std::string vip) {
  ClusterQueries::Query query{.topic = kProbeTopic,
                              .argument = vip,
                              .max_response_bytes = kMaxFailureBytes,
                              .timeout = kProbeTimeout,
                              .max_age = ProbeCache::kMaxAge};
  const ClusterQueries::Responses responses = co_await gossip->queries().run(std::move(query));
  const auto body =
      summarize_probes(vip, *responses, *gossip->advertised_members(), gossip->health());
  co_return [body] { return json_response(body); };
}

}  // namespace

void add_connectivity_route(Router& router, const QueryModule::Dependencies& modules) {
  ClusterQueries& queries = modules.gossip.queries();
  queries.add(kPingTopic,
              [](const std::string&, const ClusterQueries::Respond& respond) { respond(""); });
  queries.add(kProbeTopic, [&modules, cache = std::make_shared<ProbeCache>()](
                               const std::string& vip, const ClusterQueries::Respond& respond) {
    const auto probe = [&modules, &vip](const ProbeDone& done) {
      probe_connectivity(modules.runtime.control(), probe_targets(modules, vip),
                         [&modules, done](std::string failures) {
                           ping_nodes(modules.gossip, std::move(failures), done);
                         });
    };
    cache->run(probe, respond);
  });
  router.get("/v1/connectivity", {}, [&modules](const Request& request) {
    const bool unprotected = request.text("unprotected") == "true";
    return metrics::work_after([&modules, vip = choose_vip(modules.state.view(), unprotected)] {
      return query_connectivity(&modules.gossip, vip);
    });
  });
}

}  // namespace muster::daemon
