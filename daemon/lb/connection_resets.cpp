#include "daemon/lb/connection_resets.hpp"

#include <algorithm>
#include <memory>
#include <spdlog/spdlog.h>
#include <utility>
#include <vector>

#include <boost/asio/this_coro.hpp>

#include "base/io/local_addresses.hpp"
#include "base/io/periodic.hpp"
#include "base/io/token.hpp"
#include "base/io/worker.hpp"
#include "base/task_identity.hpp"
#include "base/time.hpp"
#include "lb/core/superseded.hpp"
#include "lb/io/kernel/tcp_reset.hpp"

namespace muster::daemon {
namespace {

/// The delay doubles after each sweep, so the last one comes after about 50 s. By then even the
/// JVM's default DNS cache of 30 s has expired.
constexpr Duration kFirstResetDelay{50};
constexpr unsigned kResetSweeps = 10;
/// The first sweeps keep the NAT entries, so that the resets that the old task's own node sends can
/// still reach clients in containers.
constexpr unsigned kSweepsKeepingFlows = 2;
/// Far more MUSTER_SINGLE instances than a few hosts run.
constexpr std::size_t kMaxRemovedTasks = 1000;
constexpr Duration kSinglesInterval{1000};

bool is_superseded(const std::shared_ptr<const Task>& task) {
  return task != nullptr && task->exclusion == Exclusion::superseded;
}

bool is_active(const std::shared_ptr<const Task>& task) {
  return task != nullptr && task->state == TaskState::running && !is_superseded(task);
}

lb::TcpResets reset_superseded(const std::vector<cluster::StoredTask::Ptr>& tasks,
                               const std::vector<Task>& replaced,
                               const lb::PublishedPorts& published, bool delete_flows) {
  const std::vector<IpAddress> node = local_addresses();
  lb::SupersededEndpoints superseded{node};
  for (const auto& task : tasks) superseded.add(task->task());
  for (const Task& task : replaced) superseded.add(task);
  std::set<Endpoint> endpoints = superseded.endpoints();
  for (const Endpoint& endpoint : superseded.endpoints()) {
    const auto container = lb::find_container(published, Protocol::tcp, endpoint);
    if (container && std::ranges::count(node, endpoint.address) > 0) endpoints.insert(*container);
  }
  return lb::reset_tcp_connections(endpoints, delete_flows);
}

}  // namespace

void ConnectionResets::record(const ClusterDelta& delta) {
  for (const auto& [before, after] : delta.tasks) {
    if (after == nullptr) record_removal(before);
    if (is_superseded(before) == is_superseded(after)) continue;
    if (is_superseded(before)) {
      superseded_.erase(key_of(*before));
    } else {
      superseded_.insert(key_of(*after));
      restart_sweeps();
    }
  }
  for (const auto& [before, after] : delta.tasks) {
    if (!removed_.empty() && is_active(after)) supersede_removed(*after);
  }
}

void ConnectionResets::record_removal(const std::shared_ptr<const Task>& task) {
  if (is_superseded(task)) {
    if (sweeps_done_ < kResetSweeps && replaced_.size() < kMaxRemovedTasks) {
      replaced_.push_back(*task);
    }
  } else if (singles_.contains(key_of(*task))) {
    if (removed_.size() == kMaxRemovedTasks) removed_.pop_front();
    removed_.push_back(task);
  }
}

void ConnectionResets::supersede_removed(const Task& successor) {
  const std::string app = app_id_of(successor);
  std::erase_if(removed_, [&](const auto& task) {
    if (task->framework_id != successor.framework_id || app_id_of(*task) != app) return false;
    if (task->id == successor.id && task->agent_id == successor.agent_id)
      return true;  // it is back
    if (replaced_.size() == kMaxRemovedTasks) replaced_.erase(replaced_.begin());
    replaced_.emplace_back(*task).exclusion = Exclusion::superseded;
    restart_sweeps();
    return true;
  });
}

/// No delta reports the label, and its record leaves the view together with the task.
void ConnectionResets::read_singles() {
  singles_.clear();
  for (const auto& [key, row] : view_.instances()) {
    if (row.record.single) singles_.insert(singles_.end(), key);
  }
}

void ConnectionResets::restart_sweeps() {
  sweeps_done_ = 0;
  timer_.cancel();
}

boost::asio::awaitable<void> ConnectionResets::run() {
  const auto state = co_await boost::asio::this_coro::cancellation_state;
  // The deadline only moves closer, so a burst of superseded tasks cannot postpone the sweeps.
  TimePoint due = TimePoint::max();
  while (state.cancelled() == boost::asio::cancellation_type::none) {
    if (sweeps_done_ >= kResetSweeps) {
      replaced_.clear();
    } else if (has_targets()) {
      due = std::min(due, Clock::now() + kFirstResetDelay * (1U << sweeps_done_));
    }
    read_singles();
    timer_.expires_at(std::min(due, coalesced_deadline(kSinglesInterval)));
    const auto [error] = co_await timer_.async_wait(kToken);
    if (error || Clock::now() < due) continue;
    due = TimePoint::max();
    if (has_targets()) co_await sweep(sweeps_done_++ >= kSweepsKeepingFlows);
  }
}

boost::asio::awaitable<void> ConnectionResets::sweep(bool delete_flows) {
  auto work = [tasks = view_.list(), replaced = replaced_,
               published = host::published_ports(docker_ports_.get(), true),
               delete_flows] { return reset_superseded(tasks, replaced, published, delete_flows); };
  auto working = on_worker<lb::TcpResets>(pool_, std::move(work));
  const lb::TcpResets resets = co_await std::move(working);
  if (resets.sockets + resets.flows > 0) {
    spdlog::info("lb: reset {} sockets and {} forwarded connections of superseded tasks",
                 resets.sockets, resets.flows);
  }
  if (resets.error) {
    log_once_.warn("lb: cannot reset all connections to superseded MUSTER_SINGLE tasks: " +
                   resets.error.message() +
                   "; this requires CAP_NET_ADMIN and a kernel with CONFIG_INET_DIAG_DESTROY");
  }
}

}  // namespace muster::daemon
