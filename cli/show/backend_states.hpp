#pragma once

#include <string>
#include <vector>

#include <boost/json/value.hpp>

namespace muster::cli {

/// What a backend of /v1/vips is to new connections: "in", "ejected" (it did not answer this node),
/// "pending" (the kernel has yet to be told), "standby" (others are nearer) or "draining".
std::string state_of(const boost::json::value& backend);

/// Whether a task of /v1/tasks is drained, replaced or superseded.
bool is_excluded(const boost::json::value& task);

/// Whether a task of /v1/tasks ought to take connections: as base/task.hpp's backend_weight() has
/// it.
bool is_fit(const boost::json::value& task);

/// A line on a VIP of /v1/vips that the node does not balance, but would; empty: it does.
std::string planned(const boost::json::value& vip);

/// One backend, or one task that could be one.
struct BackendState {
  std::string endpoint;  // empty: the task has none yet
  std::string state;     // as state_of(), or "out", "missing"
  std::string why;
  std::string task;
  std::string agent;
  double connections = 0;
  bool takes_connections() const { return state == "in"; }
};

/// The VIP's backends joined with the tasks that declare it (/v1/tasks?vip=).
std::vector<BackendState> backend_states(const boost::json::value& vip,
                                         const boost::json::value& tasks);

}  // namespace muster::cli
