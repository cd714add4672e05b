#pragma once

// The daemon's verdict on an app, a VIP, a backend or an ingress route. Clients only display it.

#include "api/json.hpp"

namespace muster::api {

struct Diagnosis {
  std::string state = "ok";   // "ok", "inactive", "degraded" or "failed"
  std::string reason = "ok";  // a reason code, or the kind of a node's problem
  std::string cause = {};
  std::string next_step = {};

  bool is_ok() const { return state == "ok"; }
  bool has_failed() const { return state == "failed"; }
  friend bool operator==(const Diagnosis&, const Diagnosis&) = default;
};
BOOST_DESCRIBE_STRUCT(Diagnosis, (), (state, reason, cause, next_step))

/// A backend of a VIP, or a task that declares the VIP but is not a backend.
struct BackendState {
  std::string endpoint;  // empty if the task has none yet
  std::string state;     // "in", "ejected", "pending", "standby", "draining", "out" or "missing"
  std::string why;
  std::uint64_t connections = 0;
  std::string task = {};
  std::string agent = {};
  std::string reason = "ok";
  bool last_resort = false;  // receives connections only because the other backends fail too
  std::string probe = {};    // the result of a test connection, if one was requested
  double share = 0;          // of this node's new connections, from 0 to 1
  Omittable<std::uint64_t> open_connections = {};  // only with least_connections
  Omittable<bool> probe_passed = {};               // only with `probe`
  Omittable<std::string> source = {};  // the DNS name from which a [[vip]] entry has the backend

  bool takes_connections() const { return state == "in"; }
};
BOOST_DESCRIBE_STRUCT(BackendState, (),
                      (endpoint, state, why, connections, task, agent, reason, last_resort, probe,
                       share, open_connections, probe_passed, source))

/// How this node handles outside clients' new connections to a VIP with the option `direct_return`.
struct DirectReturn {
  std::string mode;                    // "direct" or "masquerade"
  Omittable<std::string> reason = {};  // for masquerading; see lb::MasqueradeReason
  Omittable<std::string> message = {};
  Omittable<std::string> node = {};  // the task's node that cannot relay

  bool is_direct() const { return mode == "direct"; }
};
BOOST_DESCRIBE_STRUCT(DirectReturn, (), (mode, reason, message, node))

/// One address of a VIP.
struct VipReport {
  std::string vip;
  std::string protocol;
  std::string address;
  bool quarantined = false;
  bool planned = false;
  std::string policy;
  std::vector<BackendState> backends = {};
  std::string label = {};  // `web.marathon:80/tcp`
  Strings apps = {};
  bool has_group = false;  // network policy may deny connections to a backend
  std::uint64_t usable = 0;
  std::uint64_t total = 0;  // omits replaced tasks
  Diagnosis status = {};
  Omittable<std::uint64_t> canary_percent = {};
  Omittable<std::string> policy_note = {};  // why `policy` is not the requested one
  Omittable<DirectReturn> direct_return = {};
  Omittable<bool> has_entry = {};  // a [[vip]] entry declares backends
};
BOOST_DESCRIBE_STRUCT(VipReport, (),
                      (vip, protocol, address, quarantined, planned, policy, backends, label, apps,
                       has_group, usable, total, status, canary_percent, policy_note, direct_return,
                       has_entry))

/// `/v1/diagnosis/vips` and `muster vip`
using VipReports = std::vector<VipReport>;

/// The tasks of an app, or the backends of a VIP, that are out of service for one reason.
struct Impairment {
  std::string app;  // empty for a VIP
  std::string vip;
  std::string reason;
  std::uint64_t count = 0;  // 0 if the whole app is affected
};
BOOST_DESCRIBE_STRUCT(Impairment, (), (app, vip, reason, count))

/// Failures of an app that one node has seen. The counts start with the first of them.
struct AppFact {
  std::string app;
  std::string kind;  // the name of a daemon::FactKind
  std::string node = {};
  std::string caller = {};  // an app ID or an address; empty for the node's own processes
  std::string target = {};  // a VIP or a route
  std::string detail = {};
  std::uint64_t failed = 0;
  std::uint64_t total = 0;
  std::int64_t since_seconds = 0;
  std::int64_t last_seconds = 0;
  std::string reason = {};
  bool partial = false;  // some clients still succeed
};
BOOST_DESCRIBE_STRUCT(AppFact, (),
                      (app, kind, node, caller, target, detail, failed, total, since_seconds,
                       last_seconds, reason, partial))

/// The health record of an app.
struct AppHealth {
  Diagnosis status = {};
  std::uint64_t usable = 0;  // instances
  std::uint64_t wanted = 0;
  Age since_seconds = {};  // set only if the app is degraded or has failed
  std::uint64_t task_failures = 0;
  std::uint64_t failed_attempts = 0;  // of clients
  std::uint64_t total_attempts = 0;
  Strings vips = {};
  Strings callers = {};  // whose attempts fail
  std::vector<AppFact> facts = {};
};
BOOST_DESCRIBE_STRUCT(AppHealth, (),
                      (status, usable, wanted, since_seconds, task_failures, failed_attempts,
                       total_attempts, vips, callers, facts))

struct AppSummary {
  std::string id;    // `/shop/api`
  std::string name;  // `api.shop`, as in /v1/calls and /v1/policy
  std::uint64_t tasks = 0;
  AppHealth health = {};
};
BOOST_DESCRIBE_STRUCT(AppSummary, (), (id, name, tasks, health))

}  // namespace muster::api
