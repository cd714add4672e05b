#pragma once

// The response of `/v1/status`.

#include <variant>

#include "api/diagnosis.hpp"

namespace muster::api {

struct Problem {
  std::string kind;
  std::string level;  // "bad" or "warn"
  std::string text;
  Age since_seconds;
};
BOOST_DESCRIBE_STRUCT(Problem, (), (kind, level, text, since_seconds))

struct NodeStatus {
  Strings addresses;
};
BOOST_DESCRIBE_STRUCT(NodeStatus, (), (addresses))

/// How this node receives the state of Mesos.
struct ObservationStatus {
  std::string source;
  std::string reason;
  std::string state;
  std::string master;
  std::string polls_because;
  Age last_event_seconds;
  Age last_snapshot_seconds;
  double poll_interval_seconds = 0;
  std::string last_error;
};
BOOST_DESCRIBE_STRUCT(ObservationStatus, (),
                      (source, reason, state, master, polls_because, last_event_seconds,
                       last_snapshot_seconds, poll_interval_seconds, last_error))

/// The source of this node's own tasks. Has only `source` if that is "master".
struct AgentStatus {
  std::string source;
  Omittable<std::string> state = {};
  Omittable<std::string> agent = {};
  Omittable<std::string> id = {};
  Omittable<std::uint64_t> tasks = {};
  Omittable<std::uint64_t> held_tasks = {};
  Omittable<Age> last_answer_seconds = {};
  Omittable<Age> last_change_seconds = {};
  Omittable<std::string> last_error = {};
};
BOOST_DESCRIBE_STRUCT(AgentStatus, (),
                      (source, state, agent, id, tasks, held_tasks, last_answer_seconds,
                       last_change_seconds, last_error))

struct MarathonFramework {
  std::string framework_id;
  std::string framework;
  std::string asked_by;  // the node that monitors this Marathon
  std::uint64_t apps = 0;
  std::uint64_t checked_tasks = 0;
  std::uint64_t unhealthy_tasks = 0;
  std::string polling_reason;
};
BOOST_DESCRIBE_STRUCT(MarathonFramework, (),
                      (framework_id, framework, asked_by, apps, checked_tasks, unhealthy_tasks,
                       polling_reason))

struct MarathonServer {
  std::string url;
  std::string framework_id;
  std::string version;
  std::string state;
  Age last_answer_seconds;
  std::string last_error;
};
BOOST_DESCRIBE_STRUCT(MarathonServer, (),
                      (url, framework_id, version, state, last_answer_seconds, last_error))

struct MarathonStatus {
  bool wanted = false;  // some node is configured to monitor Marathon
  bool answered = false;
  bool asks = false;  // this node monitors Marathon
  std::vector<MarathonFramework> marathons;
  std::vector<MarathonServer> servers;
};
BOOST_DESCRIBE_STRUCT(MarathonStatus, (), (wanted, answered, asks, marathons, servers))

/// Has only `enabled` if gossip is disabled.
struct GossipStatus {
  bool enabled = false;
  Omittable<std::string> id = {};
  Omittable<std::string> role = {};
  Omittable<std::string> publisher = {};
  Omittable<std::uint64_t> members_alive = {};
  Omittable<std::uint64_t> members_known = {};
  Omittable<std::string> never_publishes = {};  // why this node cannot become the publisher
  Omittable<std::string> last_error = {};
};
BOOST_DESCRIBE_STRUCT(GossipStatus, (),
                      (enabled, id, role, publisher, members_alive, members_known, never_publishes,
                       last_error))

struct ClusterStatus {
  bool complete = true;  // a client trusts the state unless the daemon reports it as incomplete
  bool recovering = false;
  Age age_seconds;
  std::uint64_t held_tasks = 0;
  Age held_seconds;
  std::uint64_t tasks = 0;
  std::uint64_t agents = 0;
  std::uint64_t frameworks = 0;
  std::uint64_t masters = 0;
  std::uint64_t vips = 0;
  std::uint64_t speaking_agents = 0;  // Mesos agents whose tasks the local daemon reports
  std::uint64_t unseen_agents = 0;    // Mesos agents that are unreachable from the master
  Strings silent_agents;              // Mesos agents that are unreachable from the local daemon
};
BOOST_DESCRIBE_STRUCT(ClusterStatus, (),
                      (complete, recovering, age_seconds, held_tasks, held_seconds, tasks, agents,
                       frameworks, masters, vips, speaking_agents, unseen_agents, silent_agents))

struct NamespaceError {
  std::string where;
  std::string why;
};
BOOST_DESCRIBE_STRUCT(NamespaceError, (), (where, why))

/// The network namespaces that are load balanced in addition to the host's.
struct NamespaceStatus {
  std::uint64_t served = 0;
  std::uint64_t opening = 0;
  std::vector<NamespaceError> not_served;
  std::uint64_t more = 0;  // errors that `not_served` omits
  std::string error;
};
BOOST_DESCRIBE_STRUCT(NamespaceStatus, (), (served, opening, not_served, more, error))

/// Has only `driver` and `last_error` if load balancing is disabled.
struct LoadBalancerStatus {
  std::string driver;  // "off" if no driver is in use
  Omittable<std::string> guard = {};
  Omittable<bool> healthy = {};
  Omittable<std::uint64_t> vips = {};
  Omittable<std::uint64_t> backends = {};
  Omittable<Age> last_reconcile_seconds = {};
  std::string last_error;
  Omittable<Strings> dropping = {};  // firewall chains that drop forwarded packets by default
  Omittable<std::optional<NamespaceStatus>> namespaces = {};
  Omittable<std::uint64_t> dual_stack_vips = {};  // `vips` counts each of them twice
};
BOOST_DESCRIBE_STRUCT(LoadBalancerStatus, (),
                      (driver, guard, healthy, vips, backends, last_reconcile_seconds, last_error,
                       dropping, namespaces, dual_stack_vips))

/// Has only `listen`, which is then the string "off", if DNS is disabled.
struct DnsStatus {
  std::variant<Strings, std::string> listen;
  Omittable<bool> ready = {};
  Omittable<std::uint64_t> names = {};
  Omittable<std::uint64_t> records = {};
  Omittable<std::uint64_t> serial = {};
  Omittable<std::string> last_error = {};
};
BOOST_DESCRIBE_STRUCT(DnsStatus, (), (listen, ready, names, records, serial, last_error))

struct SelfTestResult {
  std::string path;
  std::string result;  // "passed", "failed" or "not_tested"
  std::string detail;
  Age age_seconds;
};
BOOST_DESCRIBE_STRUCT(SelfTestResult, (), (path, result, detail, age_seconds))

struct AppsStatus {
  std::uint64_t total = 0;
  std::uint64_t failed = 0;
  std::uint64_t degraded = 0;
  std::vector<AppSummary> failing = {};  // at most 20, the failed ones first
};
BOOST_DESCRIBE_STRUCT(AppsStatus, (), (total, failed, degraded, failing))

struct Status {
  std::string version;
  Age uptime_seconds;
  std::vector<Problem> problems;
  bool ready = false;
  Strings not_ready;
  NodeStatus node;
  ObservationStatus observation;
  AgentStatus agent;
  MarathonStatus marathon;
  GossipStatus gossip;
  ClusterStatus cluster;
  LoadBalancerStatus lb;
  DnsStatus dns;
  bool edge = false;
  bool networks = false;
  bool policy = false;
  std::vector<SelfTestResult> self_test;
  std::vector<Impairment> impaired;  // no problem of this node, so it does not affect `ready`
  std::uint64_t more_impaired = 0;   // entries that `impaired` omits
  AppsStatus apps;
  Strings waiting_for;      // what `status --wait` waits for
  Strings restart_pending;  // the changed keys that only a restart applies
};
BOOST_DESCRIBE_STRUCT(Status, (),
                      (version, uptime_seconds, problems, ready, not_ready, node, observation,
                       agent, marathon, gossip, cluster, lb, dns, edge, networks, policy, self_test,
                       impaired, more_impaired, apps, waiting_for, restart_pending))

}  // namespace muster::api
