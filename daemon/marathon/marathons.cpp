#include "daemon/marathon/marathons.hpp"

#include <algorithm>
#include <spdlog/spdlog.h>
#include <utility>

#include "base/io/either.hpp"
#include "cluster/core/join_deltas.hpp"
#include "daemon/config.hpp"

namespace muster::daemon {

namespace asio = boost::asio;

Marathons::Marathons(asio::any_io_executor control, asio::thread_pool& workers,
                     const Config& config, cluster::Cluster& cluster,
                     prometheus::Registry& registry, OnDelta on_delta)
    : cluster_{cluster}, on_delta_{std::move(on_delta)} {
  if (config.marathon.urls.empty()) return;
  status_.wanted = true;
  client_ = std::make_unique<marathon::Client>(
      std::move(control), workers, config::marathon_options(config.marathon), registry,
      [this](const MarathonUpdate& update) { on_update(update); },
      [this](const FrameworkId& framework) { return checks_.known(framework); },
      [this](const std::vector<TaskId>& tasks) { return find_framework(tasks); });
  if (config.gossip.enabled) return;  // decide() activates the client
  checks_.elect(true);
  client_->set_active(true);
}

asio::awaitable<void> Marathons::run() {
  if (client_ != nullptr) co_await either(client_->run(), expire_holds());
}

/// Needed without gossip, where nothing calls decide().
asio::awaitable<void> Marathons::expire_holds() {
  constexpr Duration kInterval{1'000};  // precise enough for timeouts of 10 s and more
  for (;;) {
    co_await sleep_for(kInterval);
    co_await leave_if_cancelled();
    release_held_tasks();
  }
}

void Marathons::release_held_tasks() {
  const auto changes = gate_.release(checks_, Clock::now());
  if (!changes.empty()) on_delta_(cluster_.set_checked(changes));
}

std::optional<ClusterDelta> Marathons::hold_new_tasks(const ClusterDelta& delta) {
  restart_times_.note(delta,
                      std::chrono::system_clock::to_time_t(std::chrono::system_clock::now()));
  const auto changes = gate_.hold(delta, checks_, Clock::now());
  if (changes.empty()) return std::nullopt;
  ClusterDelta held = delta;
  cluster::join(held, cluster_.set_checked(changes));
  return held;
}

FrameworkId Marathons::find_framework(const std::vector<TaskId>& tasks) const {
  const cluster::Table& view = cluster_.view();
  for (const auto& framework : view.frameworks()) {
    for (const TaskId& task : tasks) {
      if (view.rows().contains({framework.first, task})) return framework.first;
    }
  }
  return {};
}

void Marathons::on_update(const MarathonUpdate& update) {
  deliver(checks_.observe(update, Clock::now()));
}

void Marathons::deliver(cluster::Checks::Changes changes) {
  for (auto& released : gate_.release(checks_, Clock::now()))
    changes.push_back(std::move(released));
  for (const Problem& problem : checks_.take_problems()) {
    log_once_.warn(problem.where + ": " + problem.what);
  }
  // Called even for an empty delta, because it also flushes this node's records.
  on_delta_(cluster_.set_checked(changes));
  const auto apps = checks_.take_apps();
  if (!apps.empty()) on_delta_(cluster_.set_apps(apps));
}

// ---- with gossip -----------------------------------------------------------------------------

void Marathons::set_self(const NodeId& self, std::uint32_t epoch, bool may_write) {
  checks_.set_self(self, epoch);
  if (client_ == nullptr || watch_ != nullptr) return;
  if (may_write) {
    watch_ = std::make_unique<cluster::Watch>(self, Clock::now());
  } else {
    spdlog::warn(
        "marathon: this node will not connect to Marathon: gossip.publishers is set, and this node "
        "has no signing key from that list");
  }
}

void Marathons::hear(std::span<const cluster::RecordWrite> writes) {
  deliver(checks_.hear(writes, Clock::now()));
}

void Marathons::set_members(std::span<const Member> members) {
  const auto changes = checks_.set_members(members, Clock::now());
  if (!changes.empty()) deliver(changes);
}

void Marathons::lost(const cluster::ShardId& shard) {
  checks_.lost(shard, Clock::now());
}

std::string Marathons::decide(std::span<const Member> members, const NodeId& publisher) {
  const TimePoint now = Clock::now();
  if (const auto changes = checks_.on_timer(now); !changes.empty()) deliver(changes);
  release_held_tasks();
  if (watch_ != nullptr) {
    NodeId watcher;
    for (const auto& [framework, marathon] : checks_.marathons()) {
      if (marathon.results_valid) watcher = NodeId{marathon.watcher.node};
    }
    checks_.elect(watch_->decide(members, {publisher, watcher, client_->status().reachable}, now));
    if (checks_.take_wants_snapshot(now)) client_->set_active(false);
    client_->set_active(checks_.is_watching());
  }
  update_status(members);
  return watch_ == nullptr ? std::string{} : std::string{watch_->says()};
}

Marathons::Status Marathons::status() const {
  Status out = status_;
  out.answered = out.answered || (client_ != nullptr && client_->status().reachable);
  return out;
}

/// A remote watcher counts as connected only once it has also written records, because a node
/// advertises "yes" before its first request.
void Marathons::update_status(std::span<const Member> members) {
  Status status;
  status.wanted = watch_ != nullptr;
  for (const Member& member : members) {
    if (member.status != MemberStatus::alive) continue;
    const auto advertised = member.metadata.find(std::string{cluster::kMarathonKey});
    if (advertised != member.metadata.end()) {
      status.wanted = true;
      const bool watches = std::ranges::any_of(checks_.marathons(), [&member](const auto& entry) {
        return entry.second.watcher.node == member.id.str() && !entry.second.own;
      });
      status.answered = status.answered || (watches && advertised->second == "yes");
    }
    if (!member.metadata.contains(std::string{kAbilitiesKey})) {
      status.unable.push_back(member.endpoints.empty()
                                  ? member.id.str()
                                  : member.endpoints.front().address.to_string());
    }
  }
  std::ranges::sort(status.unable);
  status_ = std::move(status);
}

std::map<TaskKey, std::string> Marathons::reasons(std::chrono::system_clock::time_point now) const {
  const std::int64_t now_seconds =
      std::chrono::duration_cast<std::chrono::seconds>(now.time_since_epoch()).count();
  std::map<TaskKey, std::string> out;
  for (const auto& [key, since] : gate_.held())
    out.emplace(key, "waiting for Marathon to report the task");
  for (const auto& [framework, marathon] : checks_.marathons()) {
    if (!marathon.results_valid) continue;
    for (const auto& [id, task] : marathon.tasks) {
      if (task.health == Health::pending) {
        out.emplace(task.key, task.cause == kReadinessCause
                                  ? "waiting for the Marathon readiness check"
                                  : "waiting for the first Marathon health check");
      } else if (task.health == Health::unhealthy) {
        const auto ago = std::max<std::int64_t>(now_seconds - task.since_seconds, 0);
        out.emplace(task.key, "Marathon health check failed " + std::to_string(ago) + " s ago" +
                                  (task.cause.empty() ? "" : ": " + task.cause));
      }
    }
  }
  return out;
}

}  // namespace muster::daemon
