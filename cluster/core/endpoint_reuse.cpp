#include "cluster/core/endpoint_reuse.hpp"

#include <algorithm>

#include "base/task_origin.hpp"

namespace muster::cluster {
namespace {

/// Static backends are not Mesos tasks, and may share an endpoint with one.
bool is_mesos_task(const TaskKey& key) {
  return is_from_mesos(key.framework);
}

bool may_listen(const Task& task) {
  return task.state != TaskState::staging && is_mesos_task(key_of(task));
}

}  // namespace

std::vector<EndpointReuse::Socket> EndpointReuse::sockets_of(const Task& task) {
  std::vector<Socket> sockets;
  for (const TaskPort& port : task.ports) {
    for (const Endpoint& endpoint : port.endpoints) {
      sockets.emplace_back(endpoint, port.protocol == "udp" ? Protocol::udp : Protocol::tcp);
    }
  }
  // Mesos allocates a host port for both protocols, and a task need not declare it.
  for (const Port port : task.host_ports) {
    for (const IpAddress& address : task.agent_addresses) {
      sockets.emplace_back(Endpoint{address, port}, Protocol::tcp);
      sockets.emplace_back(Endpoint{address, port}, Protocol::udp);
    }
  }
  return sockets;
}

void EndpointReuse::request_scan(TimePoint now) {
  requested_ = true;
  if (due_) return;
  const std::size_t rows = table_.rows().size();
  const auto pause = kPausePerRow * static_cast<std::int64_t>(rows);
  // In a large table, the pause also lets a burst of changes finish.
  due_ = std::max(now, (rows > kSliceRows ? now : last_scan_) + pause);
}

void EndpointReuse::note(const ClusterDelta& delta, TimePoint now) {
  if (index_.empty() && !scan_on_start_) return;
  for (const Change<Task>& change : delta.tasks) {
    if (!change.after || !may_listen(*change.after) || is_unverified(key_of(*change.after))) {
      continue;
    }
    if (std::exchange(scan_on_start_, false)) request_scan(now);
    if (index_.empty()) return;
    compare(*change.after);
  }
}

void EndpointReuse::scan(TimePoint now) {
  if (!due_ || now < *due_) return;
  if (pass_ == Pass::none) {
    pass_ = Pass::index;
    requested_ = false;
    index_.clear();
  }
  const auto& rows = table_.rows();
  for (std::size_t budget = 2 * kSliceRows; pass_ != Pass::none;) {
    auto row = rows.lower_bound(resume_at_);
    for (; row != rows.end() && budget > 0; ++row, --budget) visit(row->first, row->second);
    if (row != rows.end()) {
      resume_at_ = row->first;
      return;
    }
    finish_pass(now);
  }
}

void EndpointReuse::finish_pass(TimePoint now) {
  resume_at_ = {};
  pass_ = pass_ == Pass::index && !index_.empty() ? Pass::compare : Pass::none;
  if (pass_ != Pass::none) return;
  due_.reset();
  last_scan_ = now;
  if (requested_) request_scan(now);
}

void EndpointReuse::visit(const TaskKey& key, const TaskRow& row) {
  if (!row.visible || !is_mesos_task(key)) return;
  if (is_unverified_(key, row) != (pass_ == Pass::index)) return;
  Task task = row.value->task();
  if (pass_ == Pass::compare) {
    if (may_listen(task)) compare(task);
    return;
  }
  task.host_ports.clear();  // only declared ports receive traffic
  for (const Socket& socket : sockets_of(task)) index_.emplace(socket, key);
}

void EndpointReuse::compare(const Task& task) {
  for (const Socket& socket : sockets_of(task)) {
    const auto [first, last] = index_.equal_range(socket);
    for (auto owner = first; owner != last; ++owner) {
      if (is_unverified(owner->second)) ended_.insert(owner->second);
    }
    index_.erase(first, last);
  }
}

bool EndpointReuse::is_unverified(const TaskKey& key) const {
  const auto row = table_.rows().find(key);
  return row != table_.rows().end() && is_unverified_(key, row->second);
}

}  // namespace muster::cluster
