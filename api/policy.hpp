#pragma once

#include "api/json.hpp"
#include "api/queries.hpp"

namespace muster::api {

struct PolicyNode {
  std::string node;
  std::string mode;              // off, audit or enforce
  std::uint64_t containers = 0;  // that have a group
};
BOOST_DESCRIBE_STRUCT(PolicyNode, (), (node, mode, containers))

/// The containers of one app that have the same labels and mode.
struct PolicyApp {
  std::string app;
  std::string group;
  std::string allow;
  bool enforced = false;
  std::uint64_t containers = 0;
};
BOOST_DESCRIBE_STRUCT(PolicyApp, (), (app, group, allow, enforced, containers))

struct PolicyDenial {
  std::string from;    // an app or an address
  std::string source;  // the MUSTER_ALLOW source that matches the caller; empty if none can
  std::string to;
  std::uint64_t port = 0;
  std::string protocol;
  bool enforced = false;
  std::uint64_t packets = 0;
  std::int64_t last_seconds = 0;
  std::string kind = "client";  // or probe, unidentified, egress or own_node
};
BOOST_DESCRIBE_STRUCT(PolicyDenial, (),
                      (from, source, to, port, protocol, enforced, packets, last_seconds, kind))

/// Returns true for a caller that only audit mode has let pass, and that an entry could allow.
inline bool is_accepted_client(const PolicyDenial& denial) {
  return !denial.enforced && denial.kind == "client";
}

/// `/v1/policy`. Each node responds to the query behind it with its own part.
struct Policy {
  std::vector<PolicyNode> nodes;
  std::vector<PolicyApp> apps;
  std::vector<PolicyDenial> denied;
  Strings problems;
  Omittable<std::string> suggestion = {};  // only for one app
  std::vector<UnreachableNode> unheard = {};
  Strings unprotected = {};  // overlay apps that accept all connections
  /// Callers that only the exception for a container's own node allows.
  std::vector<PolicyDenial> local_callers = {};
  bool truncated = false;  // some callers are missing from the lists
};
BOOST_DESCRIBE_STRUCT(Policy, (),
                      (nodes, apps, denied, problems, suggestion, unheard, unprotected,
                       local_callers, truncated))

struct PolicyVerdict {
  std::string to;       // ADDRESS:PORT
  std::string source;   // the caller's address, as the container's node sees it
  std::string verdict;  // allowed, denied, audited or open
  std::string reason;
};
BOOST_DESCRIBE_STRUCT(PolicyVerdict, (), (to, source, verdict, reason))

/// `/v1/policy/verdicts`
struct PolicyVerdicts {
  std::vector<PolicyVerdict> verdicts;
  std::vector<UnreachableNode> unheard = {};
};
BOOST_DESCRIBE_STRUCT(PolicyVerdicts, (), (verdicts, unheard))

}  // namespace muster::api
