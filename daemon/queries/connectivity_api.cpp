// /v1/connectivity: every node probes the other nodes, their tasks, one VIP and that VIP's name.
// `muster connectivity` shows the failed paths and their remedies.

#include <algorithm>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <sstream>
#include <utility>

#include <boost/asio/co_spawn.hpp>

#include "api/queries.hpp"
#include "base/io/exceptions.hpp"
#include "base/io/task_group.hpp"
#include "base/io/worker.hpp"
#include "base/policy_labels.hpp"
#include "base/text.hpp"
#include "daemon/gossip/gossip_module.hpp"
#include "daemon/http/router.hpp"
#include "daemon/queries/connectivity_probe.hpp"
#include "daemon/queries/failed_checks.hpp"
#include "daemon/queries/paced_probe.hpp"
#include "daemon/queries/port_paths.hpp"
#include "daemon/queries/query_module.hpp"
#include "daemon/queries/task_index.hpp"
#include "daemon/state/cluster_state.hpp"

namespace muster::daemon {
namespace {

constexpr const char* kProbeTopic = "reach";
/// Each node starts at most one test and one probe of each topic in this time. A query's timeout
/// includes the wait for that start.
constexpr Duration kProbeSpacing{5'000};
constexpr Duration kProbeTimeout = kProbeSpacing + Duration{9'000};
constexpr std::size_t kMaxFailureBytes = std::size_t{64} * 1024;
constexpr const char* kPingTopic = "here";  // the response is empty
constexpr Duration kPingTimeout{2'000};
constexpr std::size_t kMaxPingBytes = 100;
constexpr std::size_t kMaxProbedNodes = 250;  // by each node
constexpr const char* kPortsTopic = "reach-ports";
constexpr const char* kPortsAgainTopic = "reach-ports-again";  // the same, with a separate limit
constexpr Duration kPortsTimeout = kProbeSpacing + Duration{4'500};
/// A test can wait for one with the other `unprotected` value. The command's timeout is longer.
constexpr Duration kTestTimeout = 2 * kProbeSpacing + kProbeTimeout + 2 * kPortsTimeout;
constexpr std::size_t kMaxPortsBytes = std::size_t{256} * 1024;
constexpr std::size_t kMaxUntestedNodes = 3;

/// Returns true if `policy.default_deny` closes the task. It applies only to overlay networks.
bool is_denied_by_default(const Task& task, const config::Config& config) {
  const config::Config::Policy& policy = config.policy;
  if (!policy.default_deny || !policy.is_always_on() || policy.mode == "audit") return false;
  return std::ranges::any_of(config.networks.all, [&task](const ContainerNetwork& network) {
    return std::ranges::any_of(task.addresses, [&network](const IpAddress& address) {
      return network.subnet.contains(address) ||
             (network.subnet6 && network.subnet6->contains(address));
    });
  });
}

/// Returns a named TCP VIP that has a usable backend, or an empty string. With `unprotected`,
/// skips the tasks that network policy may close to nodes.
std::string choose_vip(const cluster::Table& view, bool unprotected, const config::Config& config) {
  for (const auto& [key, task] : view.tasks()) {
    if (task->host_down || backend_weight(*task).value_or(0) == 0) continue;
    if (unprotected && has_group_label(*task->edge_labels)) continue;
    if (unprotected && is_denied_by_default(*task, config)) continue;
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

/// The selection decodes every task, so it runs on a worker thread.
asio::awaitable<std::vector<PortTarget>> select_ports(const QueryModule::Dependencies* modules,
                                                      std::string vip) {
  const gossip::MemberList members = modules->gossip.advertised_members();
  const auto self = std::ranges::find(*members, modules->gossip.self(), &Member::id);
  if (self == members->end()) co_return std::vector<PortTarget>{};
  PortSample sample{*self, nodes_to_probe(modules->gossip), std::move(vip)};
  for (const auto& [id, agent] : modules->state.view().agents()) sample.add(*agent);
  auto select = [sample = std::move(sample), tasks = modules->state.view().list()]() mutable {
    for (const auto& stored : tasks) sample.add(stored->task());
    return sample.targets();
  };
  auto selecting = on_worker<std::vector<PortTarget>>(modules->runtime.workers, std::move(select));
  co_return co_await std::move(selecting);
}

void probe_selected_ports(const QueryModule::Dependencies& modules, const std::string& vip,
                          const ProbeDone& done) {
  asio::co_spawn(
      modules.runtime.control(), select_ports(&modules, vip),
      [&modules, done](const std::exception_ptr& failure, const std::vector<PortTarget>& targets) {
        log_isolated("the selection of ports to probe", failure);
        probe_ports(modules.runtime.control(), targets,
                    modules.runtime.config.policy.is_always_on(), done);
      });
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
    } else {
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

PortFindings evaluate_ports(const std::vector<NodeResponse>& nodes) {
  std::map<std::string, std::string> responses;
  for (const NodeResponse& node : nodes) {
    if (node.result == QueryResult::ok) responses.emplace(node.address, node.text);
  }
  return evaluate_port_results(responses);
}

api::Strings describe_untested_ports(const std::vector<NodeResponse>& nodes,
                                     const PortFindings& ports) {
  std::map<std::string, api::Strings> by_reason;
  for (const NodeResponse& node : nodes) {
    if (node.result != QueryResult::ok) by_reason[failure_reason(node)].push_back(node.address);
  }
  for (const std::string& node : ports.incomplete) {
    by_reason["could not open a socket"].push_back(node);
  }
  api::Strings notes;
  for (const auto& [reason, addresses] : by_reason) {
    notes.push_back("the ports of tasks and Mesos agents to and from " +
                    some_of(addresses, kMaxUntestedNodes) + ", which " + reason);
  }
  if (nodes.size() > 1 && !ports.without_task.empty()) {
    const api::Strings addresses{ports.without_task.begin(), ports.without_task.end()};
    notes.push_back("the tasks' ports on " + some_of(addresses, kMaxUntestedNodes) +
                    ", where no TCP backend of a VIP listens on a host port");
  }
  return notes;
}

/// Lists the frozen or overloaded processes, whose ports look like blocked ones.
void describe_busy_ports(const PortFindings& ports, api::Strings& notes) {
  const auto describe = [&notes](const std::set<std::string>& endpoints, const std::string& kind,
                                 const std::string& fix) {
    if (endpoints.empty()) return;
    notes.push_back("connections to the frozen or overloaded " + kind + " at " +
                    some_of(api::Strings{endpoints.begin(), endpoints.end()}, kMaxUntestedNodes) +
                    ", whose accept queue is full; " + fix);
  };
  if (!ports.busy_tasks.empty()) {
    describe(ports.busy_tasks, "task", "run `muster trace " + *ports.busy_tasks.begin() + '`');
  }
  describe(ports.busy_agents, "Mesos agent", "check that agent's log");
}

/// A restarting task makes its VIP refuse connections, and a frozen one makes them time out,
/// although all paths work.
void excuse_vip_failures(const PortFindings& ports, api::Connectivity& test, api::Strings& notes) {
  bool is_excused = false;
  const auto excuse = [&](const std::string& backend, const char* error, const char* state) {
    const auto has_error = [error](const api::FailedPath& path) {
      return path.what == "vip" && path.why.contains(error);
    };
    if (backend.empty() || std::erase_if(test.failed, has_error) == 0) return;
    notes.push_back("connections to " + test.vip + ", because its backend " + backend + ' ' +
                    state + "; run `muster trace " + test.vip + '`');
    is_excused = true;
  };
  excuse(ports.closed_vip_backend, "refused", "does not listen");
  excuse(ports.busy_vip_backend, kProbeTimedOut, "is frozen or overloaded");
  if (is_excused) test.vip.clear();  // the summary must not claim that the nodes reach it
}

/// Makes `nodes` probe the ports of tasks and Mesos agents, and adds the results to `test`.
asio::awaitable<void> test_ports(GossipModule* gossip, std::set<NodeId> nodes, bool has_udp,
                                 api::Connectivity* test) {
  ClusterQueries::Query query{.topic = kPortsTopic,
                              .argument = test->vip,
                              .max_response_bytes = kMaxPortsBytes,
                              .timeout = kPortsTimeout,
                              .nodes = std::move(nodes)};
  ClusterQueries::Query again = query;
  again.topic = kPortsAgainTopic;
  const ClusterQueries::Responses first = co_await gossip->queries().run(std::move(query));
  PortFindings ports = evaluate_ports(*first);
  api::Strings notes = describe_untested_ports(*first, ports);
  if (has_udp && first->size() > 1) {
    notes.emplace_back("the tasks' UDP ports, because a UDP server need not respond");
  }
  if (!ports.blocked.empty()) {
    const ClusterQueries::Responses second = co_await gossip->queries().run(std::move(again));
    const PortFindings repeated = evaluate_ports(*second);
    for (const FailedCheck& check : confirm_blocked_paths(ports.blocked, repeated.blocked)) {
      test->failed.push_back({check.from, check.to, check.what, check.why, check.remedy});
    }
    ports.busy_tasks.insert_range(repeated.busy_tasks);
    ports.busy_agents.insert_range(repeated.busy_agents);
    for (const NodeResponse& node : *second) {
      if (node.result == QueryResult::ok) continue;
      test->failed.push_back({node.address, "other nodes", "answer", failure_reason(node),
                              "run `muster connectivity` again"});
    }
  }
  describe_busy_ports(ports, notes);
  excuse_vip_failures(ports, *test, notes);
  test->untested = std::move(notes);
  test->good = test->failed.empty();
}

asio::awaitable<void> test_connectivity(GossipModule* gossip, std::string vip, bool has_udp,
                                        PacedProbe<api::Connectivity>::Done done) {
  ClusterQueries::Query query{.topic = kProbeTopic,
                              .argument = vip,
                              .max_response_bytes = kMaxFailureBytes,
                              .timeout = kProbeTimeout};
  const ClusterQueries::Responses responses = co_await gossip->queries().run(std::move(query));
  auto body = summarize_probes(vip, *responses, *gossip->advertised_members(), gossip->health());
  std::set<NodeId> responsive;
  for (const NodeResponse& node : *responses) {
    if (node.self || node.result == QueryResult::ok) responsive.insert(node.node);
  }
  auto testing = test_ports(gossip, std::move(responsive), has_udp, &body);
  co_await std::move(testing);
  done(std::move(body));
}

/// Runs the tests that this node's clients request, and this node's part of every node's tests.
/// No result is reused, so a test never reports the state before its request.
class ConnectivityTests {
 public:
  explicit ConnectivityTests(const QueryModule::Dependencies& modules)
      : modules_{modules},
        tests_{modules.runtime.control(), kProbeSpacing,
               std::bind_front(&ConnectivityTests::start_test, this)} {
    add_topic(kProbeTopic, std::bind_front(&ConnectivityTests::probe_nodes, this));
    for (const char* topic : {kPortsTopic, kPortsAgainTopic}) {
      add_topic(topic, std::bind_front(&ConnectivityTests::probe_tunnel_and_ports, this));
    }
  }

  void start(TaskGroup& tasks) {
    tasks_ = &tasks;
    tasks.spawn(tests_.run());
    for (PacedProbe<std::string>& probe : probes_) tasks.spawn(probe.run());
  }

  asio::awaitable<Reply> reply(bool unprotected) {
    struct Wait {
      asio::steady_timer timer;
      std::optional<api::Connectivity> result = {};
    };
    const auto wait = std::make_shared<Wait>(
        Wait{.timer = asio::steady_timer{modules_.runtime.control(), kTestTimeout}});
    tests_.request(unprotected ? "unprotected" : "", [wait](api::Connectivity result) {
      wait->result = std::move(result);
      wait->timer.cancel();
    });
    co_await wait->timer.async_wait(kToken);
    co_await leave_if_cancelled();
    if (!wait->result) co_return text_reply(503, "the test did not finish; retry the request");
    co_return [body = std::move(*wait->result)] { return json_response(body); };
  }

 private:
  void add_topic(const char* topic, PacedProbe<std::string>::Probe probe) {
    auto& paced = probes_.emplace_back(modules_.runtime.control(), kProbeSpacing, std::move(probe));
    modules_.gossip.queries().add(topic,
                                  std::bind_front(&PacedProbe<std::string>::request, &paced));
  }

  void start_test(const std::string& unprotected, PacedProbe<api::Connectivity>::Done done) {
    std::string vip =
        choose_vip(modules_.state.view(), !unprotected.empty(), modules_.runtime.config);
    const bool has_udp = modules_.state.task_index().has_udp_backend();
    tasks_->spawn_isolated(
        test_connectivity(&modules_.gossip, std::move(vip), has_udp, std::move(done)),
        "a connectivity test");
  }

  void probe_nodes(const std::string& vip, const ProbeDone& done) {
    first_round_started_ = Clock::now();
    probe_connectivity(modules_.runtime.control(), probe_targets(modules_, vip),
                       [this, done](std::string failures) {
                         ping_nodes(modules_.gossip, std::move(failures), done);
                       });
  }

  void probe_tunnel_and_ports(const std::string& vip, const ProbeDone& done) {
    // Another node's probe of the tunnel can arrive before this round's query does.
    modules_.probe_tunnel(first_round_started_, [this, vip, done](const std::string& tunnel) {
      probe_selected_ports(modules_, vip,
                           [tunnel, done](const std::string& ports) { done(tunnel + ports); });
    });
  }

  const QueryModule::Dependencies& modules_;
  TaskGroup* tasks_ = nullptr;
  PacedProbe<api::Connectivity> tests_;
  std::list<PacedProbe<std::string>> probes_;  // one for each topic, at a stable address
  TimePoint first_round_started_{};            // of the latest test from any node
};

}  // namespace

QueryModule::StartLoops add_connectivity_route(Router& router,
                                               const QueryModule::Dependencies& modules) {
  modules.gossip.queries().add(
      kPingTopic, [](const std::string&, const ClusterQueries::Respond& respond) { respond(""); });
  const auto tests = std::make_shared<ConnectivityTests>(modules);
  router.get("/v1/connectivity", {}, [tests](const Request& request) {
    const bool unprotected = request.text("unprotected") == "true";
    return metrics::work_after([tests, unprotected] { return tests->reply(unprotected); });
  });
  return [tests](TaskGroup& tasks) { tests->start(tasks); };
}

}  // namespace muster::daemon
