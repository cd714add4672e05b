#pragma once

// The responses of the routes that query all nodes.

#include "api/json.hpp"

namespace muster::api {

struct NodeRollout {
  std::string node;
  std::string address;
  bool arrived = false;
  std::string why;
};
BOOST_DESCRIBE_STRUCT(NodeRollout, (), (node, address, arrived, why))

/// `/v1/arrived`: whether all nodes serve an app's deployment.
struct Rollout {
  std::string app;
  bool arrived = false;
  std::string why;
  std::uint64_t tasks = 0;
  std::vector<NodeRollout> nodes = {};
};
BOOST_DESCRIBE_STRUCT(Rollout, (), (app, arrived, why, tasks, nodes))

struct BackendConnections {
  std::string endpoint;
  std::string task;
  std::uint64_t open = 0;
};
BOOST_DESCRIBE_STRUCT(BackendConnections, (), (endpoint, task, open))

/// A task that still receives new connections.
struct ReceivingTask {
  std::string task;
  std::string why;
};
BOOST_DESCRIBE_STRUCT(ReceivingTask, (), (task, why))

struct NodeConnections {
  std::string address;
  std::uint64_t open = 0;
  std::string why;  // why the node's count is missing
};
BOOST_DESCRIBE_STRUCT(NodeConnections, (), (address, open, why))

/// `/v1/connections`
struct Connections {
  std::uint64_t open = 0;
  bool complete = false;
  std::vector<BackendConnections> backends;
  std::vector<ReceivingTask> receiving;
  std::vector<NodeConnections> nodes;
};
BOOST_DESCRIBE_STRUCT(Connections, (), (open, complete, backends, receiving, nodes))

struct FailedPath {
  std::string from;
  std::string to;
  std::string what;
  std::string why;
  std::string remedy;
};
BOOST_DESCRIBE_STRUCT(FailedPath, (), (from, to, what, why, remedy))

/// `/v1/connectivity`
struct Connectivity {
  bool good = false;
  std::uint64_t nodes = 0;
  std::uint64_t tries = 0;  // the maximum number of peers that a node tests
  std::string vip;
  std::vector<FailedPath> failed;
  Omittable<Strings> untested = {};
};
BOOST_DESCRIBE_STRUCT(Connectivity, (), (good, nodes, tries, vip, failed, untested))

struct Call {
  std::string from;
  std::string kind;
  std::string to;
  Strings apps;
  std::uint64_t open = 0;
  double per_second = 0;
  Strings nodes;
  double failed_per_second = 0;  // refused connections, or the ingress's errors
};
BOOST_DESCRIBE_STRUCT(Call, (), (from, kind, to, apps, open, per_second, nodes, failed_per_second))

struct CalledVip {
  std::string vip;
  bool serves = false;
};
BOOST_DESCRIBE_STRUCT(CalledVip, (), (vip, serves))

struct UnreachableNode {
  std::string node;
  std::string why;
};
BOOST_DESCRIBE_STRUCT(UnreachableNode, (), (node, why))

/// `/v1/calls`: the service map. Has `apps` and `vips` only if the request selects an app.
struct Calls {
  std::vector<Call> calls;
  std::uint64_t more = 0;  // connections that `calls` omits
  Omittable<Strings> apps;
  Omittable<std::vector<CalledVip>> vips;
  std::vector<UnreachableNode> unheard;
};
BOOST_DESCRIBE_STRUCT(Calls, (), (calls, more, apps, vips, unheard))

}  // namespace muster::api
