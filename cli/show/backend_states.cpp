#include "cli/show/backend_states.hpp"

#include <algorithm>
#include <map>
#include <optional>
#include <set>

#include <boost/json.hpp>

#include "base/external_vip.hpp"
#include "cli/ask.hpp"
#include "cli/show/find_vip.hpp"

namespace muster::cli {
namespace {

namespace json = boost::json;

std::string why_of(const json::value& task) {
  const std::string state = text(task, "state");
  const std::string health = text(task, "health");
  const std::string exclusion = text(task, "exclusion");
  if (exclusion == "superseded") return "superseded by a newer instance (MUSTER_SINGLE)";
  if (exclusion == "replaced") return "unreachable from Mesos, and replaced by another task";
  if (exclusion == "drained") return "drained by an operator (undo: muster undrain)";
  if (is_true(task, "agent_unseen")) return "Mesos reports its agent as unreachable";
  if (is_true(task, "host_down")) return "host unreachable";
  if (state != "TASK_RUNNING") return state == "TASK_KILLING" ? "being killed" : state;
  if (const std::string reason = text(task, "health_reason"); !reason.empty()) {
    return "running, " + reason;
  }
  if (health == "pending") return "running, first health check pending";
  if (health == "unchecked") return "running, no health check";
  return "running, " + health;
}

/// A task that ought to be a backend.
struct Candidate {
  const json::value* task;
  bool served = false;
};
using Candidates = std::map<std::string, Candidate>;  // by endpoint

/// It stands for what a node's configuration declares.
bool is_outside(const json::value& task) {
  return text(task, "framework_id") == kExternalFramework;
}

/// The task's endpoints behind `vip`; empty: it has none at all, at no address of the VIP.
std::optional<std::vector<std::string>> endpoints_behind(const json::value& task,
                                                         const std::string& label,
                                                         const std::optional<Endpoint>& vip) {
  std::optional<std::vector<std::string>> found;
  for (const json::value& port : list(task, "ports")) {
    const auto& labels = list(port, "vips");
    if (std::ranges::find(labels, json::value(label)) == labels.end()) continue;
    for (const json::value& endpoint : list(port, "endpoints")) {
      const auto at = endpoint.is_string()
                          ? Endpoint::parse(std::string_view{endpoint.get_string()})
                          : std::nullopt;
      if (!at) continue;
      if (!found) found.emplace();
      const bool reached = !vip || vip->address.family() == at->address.family();
      if (reached) found->push_back(to_string(*at));
    }
  }
  return found;
}

/// Whose backend it is. A container of this very node is reached at its own address, where the
/// others have the node's: then nobody is at that endpoint.
Candidate* owner_of(const json::value& backend, Candidates& candidates,
                    const std::set<std::string>& taken) {
  const auto found = candidates.find(text(backend, "endpoint"));
  if (found != candidates.end()) return &found->second;
  for (auto& [endpoint, candidate] : candidates) {
    const auto& own = list(*candidate.task, "addresses");
    const bool here = std::ranges::find(own, json::value(text(backend, "ip"))) != own.end();
    if (here && !candidate.served && !taken.contains(endpoint)) return &candidate;
  }
  return nullptr;
}

BackendState served(const json::value& backend, Candidate* owner) {
  BackendState row{
      text(backend, "endpoint"),     state_of(backend), "no longer declared by any task", "", "",
      number(backend, "connections")};
  if (owner == nullptr) return row;
  owner->served = true;
  row.why = why_of(*owner->task);
  if (row.state == "ejected") {
    row.why += ", but connections from this node failed; will be retried";
  } else if (row.state == "standby") {
    row.why += ", but the locality policy prefers closer backends";
  } else if (is_true(backend, "pending")) {
    row.why += row.takes_connections() ? ", removal from the kernel pending"
                                       : ", not programmed into the kernel yet";
  }
  row.task = text(*owner->task, "id");
  row.agent = text(*owner->task, "agent_addresses");
  return row;
}

}  // namespace

std::string state_of(const json::value& backend) {
  if (number(backend, "weight") > 0) return "in";
  if (is_true(backend, "ejected")) return "ejected";
  if (is_true(backend, "pending")) return "pending";
  return is_true(backend, "standby") ? "standby" : "draining";
}

bool is_excluded(const json::value& task) {
  const std::string exclusion = text(task, "exclusion");  // Earlier releases do not report it.
  return !exclusion.empty() && exclusion != "none";
}

bool is_fit(const json::value& task) {
  const std::string health = text(task, "health");
  return text(task, "state") == "TASK_RUNNING" && !is_true(task, "host_down") &&
         !is_excluded(task) && (health == "healthy" || health == "unchecked");
}

std::string planned(const json::value& vip) {
  if (!is_true(vip, "planned")) return {};
  return "planned only: load balancing is disabled on this node (lb.enabled = false)\n";
}

std::vector<BackendState> backend_states(const json::value& vip, const json::value& tasks) {
  const std::string label = label_of(vip);
  const auto address = Endpoint::parse(text(vip, "address"));
  Candidates candidates;
  std::vector<BackendState> out;
  for (const json::value& task : items(tasks)) {
    const auto endpoints = endpoints_behind(task, label, address);
    if (!endpoints) {
      out.push_back({"", "out", why_of(task) + ", no address yet", text(task, "id"),
                     text(task, "agent_addresses")});
      continue;
    }
    for (const std::string& endpoint : *endpoints) {
      candidates.try_emplace(endpoint, Candidate{&task});
    }
  }
  std::set<std::string> taken;
  for (const json::value& backend : list(vip, "backend")) taken.insert(text(backend, "endpoint"));
  for (const json::value& backend : list(vip, "backend")) {
    out.push_back(served(backend, owner_of(backend, candidates, taken)));
  }
  const bool outside = std::ranges::any_of(items(tasks), is_outside);
  for (const auto& [endpoint, candidate] : candidates) {
    if (candidate.served) continue;
    if (outside && !is_outside(*candidate.task)) {
      out.push_back({endpoint, "out",
                     "a static VIP ([[vip]]) has this name, so tasks cannot use it",
                     text(*candidate.task, "id"), text(*candidate.task, "agent_addresses")});
      continue;
    }
    const bool fit = is_fit(*candidate.task);
    out.push_back({endpoint, fit ? "missing" : "out",
                   why_of(*candidate.task) + (fit ? ", but missing from the load balancer" : ""),
                   text(*candidate.task, "id"), text(*candidate.task, "agent_addresses")});
  }
  std::ranges::stable_sort(out, {}, &BackendState::endpoint);
  return out;
}

}  // namespace muster::cli
