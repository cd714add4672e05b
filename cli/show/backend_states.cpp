#include "cli/show/backend_states.hpp"

#include <algorithm>
#include <map>
#include <optional>
#include <set>

#include "base/external_vip.hpp"
#include "base/text.hpp"
#include "cli/show/find_vip.hpp"

namespace muster::cli {
namespace {

std::string describe_task_state(const api::Task& task) {
  if (task.exclusion == "superseded") return "superseded by a newer instance (MUSTER_SINGLE)";
  if (task.exclusion == "replaced") return "unreachable from Mesos, and replaced by another task";
  if (task.exclusion == "drained") return "drained by an operator (undo: muster undrain)";
  if (task.agent_unseen) return "Mesos reports its agent as unreachable";
  if (task.host_down) return "host unreachable";
  if (task.state == "TASK_KILLING") return "being killed";
  if (task.state != "TASK_RUNNING") return task.state;
  if (!task.health_reason.empty()) return "running, " + task.health_reason;
  if (task.health == "pending") return "running, first health check pending";
  if (task.health == "unchecked") return "running, no health check";
  return "running, " + task.health;
}

/// A task that declares the VIP.
struct Candidate {
  const api::Task* task;
  bool is_backend = false;
};
using Candidates = std::map<std::string, Candidate>;  // by endpoint

/// Returns true if the task represents a backend of a static VIP.
bool is_static_backend(const api::Task& task) {
  return task.framework_id == kExternalFramework;
}

/// Returns the task's endpoints for the VIP that are in the VIP's address family. Returns nothing
/// if the task has no endpoint for the VIP in any family.
std::optional<api::Strings> endpoints_behind(const api::Task& task, const std::string& label,
                                             const std::optional<Endpoint>& vip) {
  std::optional<api::Strings> found;
  for (const api::TaskPort& port : task.ports) {
    if (std::ranges::count(port.vips, label) == 0) continue;
    for (const std::string& text : port.endpoints) {
      const auto endpoint = Endpoint::parse(text);
      if (!endpoint) continue;
      if (!found) found.emplace();
      if (!vip || vip->address.family() == endpoint->address.family()) {
        found->push_back(to_string(*endpoint));
      }
    }
  }
  return found;
}

/// Finds the task of a backend. The backend of a local container has the container's address,
/// while the task's endpoint has the node's address, so that case is matched by address.
Candidate* owner_of(const api::Backend& backend, Candidates& candidates,
                    const std::set<std::string>& backend_endpoints) {
  const auto found = candidates.find(backend.endpoint);
  if (found != candidates.end()) return &found->second;
  for (auto& [endpoint, candidate] : candidates) {
    const bool has_address = std::ranges::count(candidate.task->addresses, backend.ip) > 0;
    if (has_address && !candidate.is_backend && !backend_endpoints.contains(endpoint)) {
      return &candidate;
    }
  }
  return nullptr;
}

api::BackendState task_row(const api::Task& task, const std::string& endpoint,
                           const std::string& state, const std::string& reason) {
  return {endpoint, state, reason, 0, task.id, join(task.agent_addresses)};
}

api::BackendState backend_row(const api::Backend& backend, Candidate* owner) {
  const std::string state = state_of(backend);
  if (owner == nullptr) {
    return {backend.endpoint, state, "no longer declared by any task", backend.connections, "", ""};
  }
  owner->is_backend = true;
  auto row = task_row(*owner->task, backend.endpoint, state, describe_task_state(*owner->task));
  row.connections = backend.connections;
  if (state == "ejected") {
    row.why += ", but connections from this node failed; will be retried";
  } else if (state == "standby") {
    row.why += ", but the locality policy prefers closer backends";
  } else if (backend.pending) {
    row.why += row.takes_connections() ? ", removal from the kernel pending"
                                       : ", not programmed into the kernel yet";
  }
  return row;
}

/// Explains why a task that declares the VIP is not one of its backends.
api::BackendState unused_row(const api::Task& task, const std::string& endpoint, bool static_vip) {
  if (static_vip && !is_static_backend(task)) {
    return task_row(task, endpoint, "out",
                    "a static VIP ([[vip]]) has this name, so tasks cannot use it");
  }
  const std::string reason = describe_task_state(task);
  if (!is_eligible(task)) return task_row(task, endpoint, "out", reason);
  return task_row(task, endpoint, "missing", reason + ", but missing from the load balancer");
}

}  // namespace

std::string state_of(const api::Backend& backend) {
  if (backend.weight > 0) return "in";
  if (backend.ejected) return "ejected";
  if (backend.pending) return "pending";
  return backend.standby ? "standby" : "draining";
}

bool is_excluded(const api::Task& task) {
  return task.exclusion != "none";
}

bool is_eligible(const api::Task& task) {
  return task.state == "TASK_RUNNING" && !task.host_down && !is_excluded(task) &&
         (task.health == "healthy" || task.health == "unchecked");
}

std::string dry_run_notice(const api::Vip& vip) {
  if (!*vip.planned) return {};
  return "planned only: load balancing is disabled on this node (lb.enabled = false)\n";
}

std::vector<api::BackendState> backend_states(const api::Vip& vip, const api::Tasks& tasks) {
  const std::string label = label_of(vip);
  const auto address = Endpoint::parse(vip.address);
  Candidates candidates;
  std::vector<api::BackendState> rows;
  for (const api::Task& task : tasks) {
    const auto endpoints = endpoints_behind(task, label, address);
    if (!endpoints) {
      rows.push_back(task_row(task, "", "out", describe_task_state(task) + ", no address yet"));
      continue;
    }
    for (const std::string& endpoint : *endpoints) {
      candidates.try_emplace(endpoint, Candidate{&task});
    }
  }
  std::set<std::string> backend_endpoints;
  for (const api::Backend& backend : vip.backend) backend_endpoints.insert(backend.endpoint);
  for (const api::Backend& backend : vip.backend) {
    rows.push_back(backend_row(backend, owner_of(backend, candidates, backend_endpoints)));
  }
  const bool static_vip = std::ranges::any_of(tasks, is_static_backend);
  for (const auto& [endpoint, candidate] : candidates) {
    if (!candidate.is_backend) rows.push_back(unused_row(*candidate.task, endpoint, static_vip));
  }
  std::ranges::stable_sort(rows, {}, &api::BackendState::endpoint);
  return rows;
}

}  // namespace muster::cli
