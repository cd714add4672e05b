#pragma once

// The responses that list the cluster state: VIPs, tasks, nodes, DNS records and recent changes.

#include "api/diagnosis.hpp"
#include "api/json.hpp"

namespace muster::api {

struct Backend {
  std::string ip;
  std::uint64_t port = 0;
  std::string endpoint;
  std::uint64_t weight = 0;
  std::uint64_t connections = 0;
  bool ejected = false;
  bool starting = false;
  bool standby = false;
  bool pending = false;
  std::string state = {};  // see BackendState
  bool last_resort = false;
  Omittable<std::string> host_endpoint = {};       // the published port of a local container
  double share = 0;                                // of this node's new connections, from 0 to 1
  Omittable<std::uint64_t> open_connections = {};  // only with least_connections
  Omittable<std::string> source = {};  // the DNS name from which a [[vip]] entry has the backend
};
BOOST_DESCRIBE_STRUCT(Backend, (),
                      (ip, port, endpoint, weight, connections, ejected, starting, standby, pending,
                       state, last_resort, host_endpoint, share, open_connections, source))

/// Extends the format of dcos-net, which has `vip`, `protocol`, and `backend` with `ip` and `port`.
struct Vip {
  std::string vip;
  std::string protocol;
  std::string address;
  std::uint64_t connections = 0;
  bool quarantined = false;
  std::vector<Backend> backend;
  std::string policy;
  std::uint64_t affinity_seconds = 0;
  Omittable<bool> planned = {};  // load balancing is disabled, and this is a dry run
  Omittable<std::uint64_t> canary_percent = {};
  Omittable<std::string> policy_note = {};  // why `policy` is not the requested one
  Omittable<DirectReturn> direct_return = {};
};
BOOST_DESCRIBE_STRUCT(Vip, (),
                      (vip, protocol, address, connections, quarantined, backend, policy,
                       affinity_seconds, planned, canary_percent, policy_note, direct_return))

/// `/v1/vips`
using Vips = std::vector<Vip>;

/// A Vip with the numbers of its backends instead of their list.
struct VipCounts {
  std::string vip;
  std::string protocol;
  std::string address;
  std::uint64_t connections = 0;
  std::uint64_t backends = 0;
  std::uint64_t active_backends = 0;  // those that receive new connections
};
BOOST_DESCRIBE_STRUCT(VipCounts, (),
                      (vip, protocol, address, connections, backends, active_backends))

/// `/v1/vips?summary=true`
using VipCountsList = std::vector<VipCounts>;

struct TaskPort {
  std::string name;
  std::string protocol;
  std::uint64_t number = 0;
  Strings endpoints;
  Strings vips;
};
BOOST_DESCRIBE_STRUCT(TaskPort, (), (name, protocol, number, endpoints, vips))

struct Task {
  std::string id;
  std::string name;
  std::optional<std::int64_t> made_at;  // Unix time
  std::string discovery_name;
  std::string framework;
  std::string framework_id;
  std::string agent_id;
  Strings agent_addresses;
  std::string agent_zone;
  std::string state;
  std::string health;
  std::string health_reason;
  bool host_down = false;
  bool agent_unseen = false;  // the Mesos agent is unreachable from the master
  std::string exclusion = "none";
  Strings addresses;
  std::vector<TaskPort> ports;
  std::string app = {};
  std::string reason = {};  // "ok", or why the task receives no connections
};
BOOST_DESCRIBE_STRUCT(Task, (),
                      (id, name, made_at, discovery_name, framework, framework_id, agent_id,
                       agent_addresses, agent_zone, state, health, health_reason, host_down,
                       agent_unseen, exclusion, addresses, ports, app, reason))

/// `/v1/tasks`
using Tasks = std::vector<Task>;

struct Node {
  std::string id;
  std::string status;
  Strings endpoints;
  std::optional<std::string> agent;
  bool self = false;
  bool observer = false;
  bool publisher = false;
  std::string role;
  bool edge = false;
  std::string version;
  std::string source;
  std::uint64_t epoch = 0;
  std::string hostname = {};  // of its Mesos agent; empty if it has none
};
BOOST_DESCRIBE_STRUCT(Node, (),
                      (id, status, endpoints, agent, self, observer, publisher, role, edge, version,
                       source, epoch, hostname))

/// `/v1/nodes`
struct Nodes {
  std::vector<Node> nodes;
};
BOOST_DESCRIBE_STRUCT(Nodes, (), (nodes))

struct Record {
  std::string name;
  std::string type;
  std::string data;
};
BOOST_DESCRIBE_STRUCT(Record, (), (name, type, data))

/// `/v1/records`
struct Records {
  std::uint64_t serial = 0;
  bool more = false;  // the list was truncated
  std::vector<Record> records;
};
BOOST_DESCRIBE_STRUCT(Records, (), (serial, more, records))

struct Change {
  std::uint64_t id = 0;
  double at = 0;  // Unix time
  std::string what;
  std::string text;
};
BOOST_DESCRIBE_STRUCT(Change, (), (id, at, what, text))

/// `/v1/changes`
struct Changes {
  std::vector<Change> changes;
};
BOOST_DESCRIBE_STRUCT(Changes, (), (changes))

}  // namespace muster::api
