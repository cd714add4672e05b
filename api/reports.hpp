#pragma once

// The `--json` output of the commands that combine several responses.

#include "api/json.hpp"

namespace muster::api {

/// A backend of a VIP, or a task that declares the VIP but is not a backend.
struct BackendState {
  std::string endpoint;  // empty if the task has none yet
  std::string state;     // "in", "ejected", "pending", "standby", "draining", "out" or "missing"
  std::string why;
  std::uint64_t connections = 0;
  std::string task;
  std::string agent;

  bool takes_connections() const { return state == "in"; }
};
BOOST_DESCRIBE_STRUCT(BackendState, (), (endpoint, state, why, connections, task, agent))

/// `muster vip` prints an array of these.
struct VipReport {
  std::string vip;
  std::string protocol;
  std::string address;
  bool quarantined = false;
  bool planned = false;
  std::string policy;
  std::vector<BackendState> backends;
};
BOOST_DESCRIBE_STRUCT(VipReport, (),
                      (vip, protocol, address, quarantined, planned, policy, backends))

struct TopRow {
  std::string vip;
  std::string address;
  std::optional<double> connections_per_second;
  std::uint64_t connections = 0;
  std::uint64_t backends = 0;
  std::uint64_t taking = 0;  // backends that receive new connections
};
BOOST_DESCRIBE_STRUCT(TopRow, (),
                      (vip, address, connections_per_second, connections, backends, taking))

/// `muster top`
struct TopSample {
  bool ready = false;
  std::vector<TopRow> vips;
};
BOOST_DESCRIBE_STRUCT(TopSample, (), (ready, vips))

struct TraceStep {
  std::string step;
  std::optional<bool> good;  // null if the step was skipped or is only informational
  std::string what;
};
BOOST_DESCRIBE_STRUCT(TraceStep, (), (step, good, what))

/// `muster trace`
struct Trace {
  bool good = true;
  std::vector<TraceStep> steps;
};
BOOST_DESCRIBE_STRUCT(Trace, (), (good, steps))

/// `muster wait` and `muster drained` print this if the daemon sent no response in time.
struct WaitTimeout {
  std::string why;
  std::uint64_t open = 0;
};
BOOST_DESCRIBE_STRUCT(WaitTimeout, (), (why, open))

/// `muster compare`
struct Comparison {
  Strings alike;   // counts of identical items
  Strings better;  // intended differences
  Strings look;    // differences to review before migrating
};
BOOST_DESCRIBE_STRUCT(Comparison, (), (alike, better, look))

}  // namespace muster::api
