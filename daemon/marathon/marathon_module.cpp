#include "daemon/marathon/marathon_module.hpp"

#include <algorithm>
#include <chrono>
#include <set>
#include <spdlog/spdlog.h>
#include <utility>

#include "base/io/periodic.hpp"
#include "base/io/state_file.hpp"
#include "base/io/task_group.hpp"
#include "cluster/core/join_deltas.hpp"
#include "daemon/config.hpp"
#include "daemon/gossip/gossip_module.hpp"
#include "daemon/health/node_rules.hpp"
#include "daemon/state/cluster_state.hpp"

namespace muster::daemon {
namespace {

constexpr Duration kHoldCheckInterval{1'000};  // precise enough for timeouts of 10 s and more
/// Each search for unwanted tasks scans the apps of all unreachable tasks.
constexpr Duration kUnwantedCheckInterval{500};
constexpr std::size_t kMaxSavedResultsBytes = std::size_t{256} << 20;

std::int64_t current_unix_time() {
  return std::chrono::system_clock::to_time_t(std::chrono::system_clock::now());
}

/// Returns the task's check result, or null if the task is healthy or the results are invalid.
const CheckedTask* find_impaired(const cluster::Checks& checks, const TaskKey& key) {
  const auto marathon = checks.marathons().find(key.framework);
  if (marathon == checks.marathons().end() || !marathon->second.results_valid) return nullptr;
  const auto found = marathon->second.impaired.find(key.task);
  return found != marathon->second.impaired.end() ? &found->second : nullptr;
}

const char* describe_wait(const std::string& cause) {
  if (cause == kCanceledCause) {
    return "not ready when its deployment was canceled, so Marathon will not check it again; "
           "restart the task";
  }
  return cause == kReadinessCause ? "waiting for the Marathon readiness check"
                                  : "waiting for the first Marathon health check";
}

}  // namespace

MarathonModule::MarathonModule(Runtime& runtime, ClusterState& state, GossipModule& gossip,
                               const mesos::Observer* observer)
    : runtime_{runtime}, state_{state}, gossip_{gossip} {
  gossip.attach(cluster::ShardKind::marathon, *this);
  status_.configured = !runtime.config.marathon.urls.empty();
  checks_.set_configured(status_.configured);
  if (status_.configured || gossip.enabled() || runtime.config.marathon.discovers) {
    restore_results();
  }
  marathon::Client::Cluster cluster{
      .known_results = [this](const FrameworkId& framework) { return checks_.known(framework); },
      .find_framework = [this](const auto& tasks) { return find_framework(tasks); },
      .has_task =
          [this](const TaskKey& key) {
            return !state_.delivered_complete() || state_.view().rows().contains(key);
          }};
  if (!status_.configured) {
    discovery_ = std::make_unique<MarathonDiscovery>(
        MarathonDiscovery::Context{runtime, state, observer, checks_,
                                   [this](auto changes) { deliver(std::move(changes)); }},
        std::move(cluster));
    return;
  }
  access_ = std::make_unique<MarathonAccessCheck>(runtime);
  client_ = std::make_unique<marathon::Client>(
      runtime.control(), runtime.workers, config::marathon_options(runtime.config.marathon),
      runtime.registry,
      [this](const MarathonUpdate& update) { deliver(checks_.observe(update, Clock::now())); },
      std::move(cluster));
  if (gossip.enabled()) return;  // update() activates the client
  checks_.elect(true);
  client_->set_active(true);
}

void MarathonModule::start(TaskGroup& tasks) {
  tasks_ = &tasks;
  if (client_ == nullptr) return;
  tasks.spawn(client_->run());
  if (gossip_.signing_error().empty()) {  // otherwise this node never connects to Marathon
    tasks.spawn(runtime_.checks.repeat({"marathon", kOnDemand, {HostEvent::gate}},
                                       [this](CheckRun& run) { return access_->run(run); }));
  }
  // Without gossip, nothing calls update().
  tasks.spawn(every(kHoldCheckInterval, [this] {
    release_held_tasks();
    exclude_unwanted_tasks();
  }));
}

void MarathonModule::poll() {
  poll_discovery();
  clear_removed_marathons();
  save_results();
  for (const auto& [framework, marathon] : checks_.marathons()) {
    prometheus::Gauge*& series = reachable_series_[framework];
    const bool is_wanted = status_.configured && is_in_use(marathon);
    if (is_wanted && series == nullptr)
      series = &reachable_.Add({{"framework_id", framework.str()}});
    if (is_wanted) series->Set(is_reachable(marathon) ? 1 : 0);
    if (!is_wanted && series != nullptr) reachable_.Remove(std::exchange(series, nullptr));
  }
}

void MarathonModule::poll_discovery() {
  if (discovery_ == nullptr) return;
  if (!gossip_.enabled()) update({});  // otherwise the gossip module calls it
  const bool may_write = gossip_.signing_error().empty();
  discovery_->poll(
      {.is_publisher = may_write && !gossip_.is_follower(), .is_configured = status_.configured},
      *tasks_);
}

/// Deletes the records of each Marathon that `marathon.urls` no longer lists, because its results
/// could never change. This is known only once every listed server has been identified.
void MarathonModule::clear_removed_marathons() {
  if (client_ == nullptr || !client_->is_active()) return;
  std::set<FrameworkId> listed;
  for (const auto& server : client_->status().servers) listed.insert(server.framework);
  if (listed.contains(FrameworkId{})) return;
  std::vector<FrameworkId> discovered;
  for (const auto& [framework, marathon] : checks_.marathons()) {
    const bool has_other_watcher = !marathon.own && !marathon.gone_since;
    if (listed.contains(framework) || has_other_watcher || !is_in_use(marathon)) continue;
    if (!marathon.has_app_list) {  // an empty snapshot would declare all of its apps deleted
      discovered.push_back(framework);
      continue;
    }
    MarathonUpdate empty;
    empty.framework = framework;
    empty.snapshot = true;
    deliver(checks_.observe(empty, Clock::now()));
  }
  for (const FrameworkId& framework : discovered) deliver(checks_.withdraw(framework));
}

void MarathonModule::restore_results() {
  if (runtime_.config.state.directory.empty()) return;
  saved_results_ = std::filesystem::path{runtime_.config.state.directory} / "marathon";
  // The saved tasks are restored later, so the delta is empty.
  if (const auto saved = read_file(saved_results_, kMaxSavedResultsBytes)) {
    state_.cluster().set_checked(checks_.restore(*saved, Clock::now()));
  }
}

/// A failure is not reported here, because the cluster state is saved in the same directory.
void MarathonModule::save_results() {
  if (saved_results_.empty() || save_job_.is_running()) return;
  auto bytes = checks_.take_saved();
  if (!bytes) return;
  auto save = [path = saved_results_, bytes = std::move(*bytes)] {
    static_cast<void>(replace_file(path, bytes));
  };
  save_job_.start(runtime_.disk, std::move(save), [] {});
}

void MarathonModule::release_held_tasks() {
  const auto changes = gate_.release(checks_, Clock::now());
  if (!changes.empty()) state_.deliver(state_.cluster().set_checked(changes));
}

void MarathonModule::exclude_unwanted_tasks() {
  const TimePoint now = Clock::now();
  if (now < next_unwanted_check_) return;
  next_unwanted_check_ = now + kUnwantedCheckInterval;
  if (!state_.cluster().leading()) return;
  const std::vector<TaskKey> tasks = unwanted_.find(state_.view(), checks_);
  if (!tasks.empty()) state_.deliver(state_.cluster().set_unwanted(tasks));
}

std::optional<ClusterDelta> MarathonModule::hold_new_tasks(const ClusterDelta& delta) {
  unwanted_.note(delta);
  const auto changes = gate_.hold(delta, checks_, Clock::now());
  if (changes.empty()) return std::nullopt;
  ClusterDelta held = delta;
  cluster::join(held, state_.cluster().set_checked(changes));
  return held;
}

FrameworkId MarathonModule::find_framework(const std::vector<TaskId>& tasks) const {
  const cluster::Table& view = state_.view();
  for (const auto& framework : view.frameworks()) {
    for (const TaskId& task : tasks) {
      if (view.rows().contains({framework.first, task})) return framework.first;
    }
  }
  return {};
}

void MarathonModule::deliver(cluster::Checks::Changes changes) {
  for (auto& released : gate_.release(checks_, Clock::now())) {
    changes.push_back(std::move(released));
  }
  for (const Problem& problem : checks_.take_problems()) {
    log_once_.warn(problem.where + ": " + problem.what);
  }
  state_.deliver(state_.cluster().set_checked(changes));
  const auto apps = checks_.take_apps();
  if (!apps.empty()) state_.deliver(state_.cluster().set_apps(apps));
}

// ---- Gossip ----

void MarathonModule::set_identity(const NodeId& self, std::uint32_t epoch, bool may_write) {
  checks_.set_self(self, epoch);
  if (client_ == nullptr) return;
  if (may_write) {
    election_ = std::make_unique<cluster::Watch>(self, Clock::now());
    gossip_.set_tag(kMarathonKey, election_->tag_value());
  } else {
    spdlog::warn(
        "marathon: this node will not connect to Marathon: gossip.publishers is set, and this node "
        "has no signing key from that list");
  }
}

void MarathonModule::set_epoch(std::uint32_t epoch) {
  checks_.set_self(gossip_.self(), epoch);
}

void MarathonModule::receive(std::span<const cluster::RecordWrite> records) {
  deliver(checks_.receive(records, Clock::now()));
}

bool MarathonModule::lost(const cluster::ShardId& shard) {
  checks_.lost(shard, Clock::now());
  return true;
}

bool MarathonModule::members_changed(std::span<const Member> changed) {
  const auto changes = checks_.set_members(changed, Clock::now());
  if (!changes.empty()) deliver(changes);
  return false;
}

void MarathonModule::after_election(std::span<const Member> members) {
  update_status(members);
  if (election_ != nullptr) election_->set_members(members);
}

/// Runs the election of the node that connects to Marathon.
void MarathonModule::update(std::span<const Member> /*members*/) {
  const TimePoint now = Clock::now();
  checks_.set_configured(status_.configured);
  if (const auto changes = checks_.on_timer(now); !changes.empty()) deliver(changes);
  release_held_tasks();
  exclude_unwanted_tasks();
  if (election_ != nullptr) {
    NodeId watcher;
    for (const auto& [framework, marathon] : checks_.marathons()) {
      if (marathon.watched) watcher = NodeId{marathon.watcher.node};
    }
    checks_.elect(
        election_->decide({gossip_.status().publisher, watcher, client_->status().reachable}, now));
    if (checks_.take_wants_snapshot(now)) client_->set_active(false);
    client_->set_active(checks_.is_watching());
    gossip_.set_tag(kMarathonKey, election_->tag_value());
  }
}

// ---- Status ----

void MarathonModule::update_status(std::span<const Member> members) {
  MarathonStatus status{.configured = election_ != nullptr};
  for (const Member& member : members) {
    if (member.id != gossip_.self() && member.tag(kMarathonKey)) status.configured = true;
  }
  status_ = std::move(status);
}

MarathonStatus MarathonModule::current_status() const {
  MarathonStatus status = status_;
  status.reachable = client_ != nullptr && client_->status().reachable;
  for (const auto& [framework, marathon] : checks_.marathons()) {
    if (is_reachable(marathon)) {
      status.reachable = status.reachable || !marathon.own;
    } else if (is_in_use(marathon)) {
      const auto known = state_.view().frameworks().get(framework);
      status.unreachable.push_back(known == nullptr ? framework.str() : known->name);
    }
  }
  if (client_ == nullptr) return status;
  for (const auto& server : client_->status().servers) {
    const auto marathon = checks_.marathons().find(server.framework);
    const bool has_spare =
        marathon != checks_.marathons().end() && status.reachable && is_reachable(marathon->second);
    if (status.error.empty() && !has_spare) status.error = server.last_error;
  }
  return status;
}

void MarathonModule::add_status(api::Status& status, TimePoint now) const {
  const std::vector<marathon::Client::Server> servers =
      client_ != nullptr ? client_->status().servers : discovery_->clients().servers();
  status.marathon = marathon_status(current_status(), checks_, servers, state_.view(),
                                    *gossip_.advertised_members(), now);
}

void MarathonModule::check_health(HealthReport& report) {
  MarathonStatus status = current_status();
  if (access_ != nullptr) status.access_error = access_->error();
  check_marathon(status, report);
  // An idle client remembers certificates that may have been replaced since.
  if (client_ != nullptr && client_->is_active()) {
    add_certificates(client_->certificates(), "Marathon", "marathon.cert_file", report);
  }
}

// ---- Scheduler ----

Scheduler::Connection MarathonModule::connection() const {
  const MarathonStatus status = current_status();
  if (status.reachable) return Connection::connected;
  return status.configured ? Connection::unreachable : Connection::unconfigured;
}

AppName MarathonModule::parse_app(const std::string& text) const {
  AppName name{text};
  for (const auto& [id, marathon] : checks_.marathons()) {
    if (marathon.find_app_status(name.prefix()) != nullptr) name.note_app_exists();
  }
  return name;
}

const MarathonApp* MarathonModule::find_app(const FrameworkId& framework,
                                            const std::string& id) const {
  const auto marathon = checks_.marathons().find(framework);
  if (marathon == checks_.marathons().end()) return nullptr;
  const auto app = marathon->second.apps.find(id);
  return app == marathon->second.apps.end() ? nullptr : &app->second;
}

bool MarathonModule::is_suspended(const FrameworkId& framework, const std::string& id) const {
  const auto marathon = checks_.marathons().find(framework);
  if (marathon == checks_.marathons().end()) return false;
  // An outdated status is better than none: a change of the watcher must not move routes.
  const auto& statuses = marathon->second.app_statuses;
  const auto status = statuses.find(task_prefix(std::string_view{id}));
  return status != statuses.end() && status->second.instances == 0U;
}

std::vector<std::pair<FrameworkId, const MarathonApp*>> MarathonModule::suspended_apps() const {
  std::vector<std::pair<FrameworkId, const MarathonApp*>> apps;
  for (const auto& [framework, marathon] : checks_.marathons()) {
    for (const auto& [prefix, status] : marathon.app_statuses) {
      if (status.instances != 0U) continue;
      if (const MarathonApp* app = find_app(framework, status.id))
        apps.emplace_back(framework, app);
    }
  }
  return apps;
}

std::map<std::string, std::optional<std::uint32_t>> MarathonModule::instance_counts() const {
  std::map<std::string, std::optional<std::uint32_t>> counts;
  for (const auto& [framework, marathon] : checks_.marathons()) {
    for (const auto& [prefix, status] : marathon.app_statuses) {
      auto& count = counts[status.id];
      if (status.instances) count = count.value_or(0) + *status.instances;
    }
  }
  return counts;
}

bool MarathonModule::has_app_list(const FrameworkId& framework) const {
  const auto marathon = checks_.marathons().find(framework);
  return marathon != checks_.marathons().end() && marathon->second.has_app_list;
}

std::optional<std::size_t> MarathonModule::configured_instances(
    std::span<const std::shared_ptr<const Task>> tasks) const {
  std::set<const MarathonAppStatus*> apps;
  std::size_t total = 0;
  for (const auto& task : tasks) {
    const auto marathon = checks_.marathons().find(task->framework_id);
    if (marathon == checks_.marathons().end()) return std::nullopt;
    const MarathonAppStatus* const app = marathon->second.find_app_status(task_prefix(task->id));
    if (app == nullptr || !app->instances) return std::nullopt;
    if (apps.insert(app).second) total += *app->instances;
  }
  return total;
}

std::string MarathonModule::health_reason(const TaskKey& key) const {
  if (gate_.held().contains(key)) return "waiting for Marathon to report the task";
  const CheckedTask* const found = find_impaired(checks_, key);
  if (found == nullptr) return {};
  const CheckedTask& task = *found;
  const std::optional<std::string_view> cause = marathon::failure_cause(task);
  if (!cause) return task.health == Health::pending ? describe_wait(task.cause) : std::string{};
  if (!marathon::fails_after_grace_period(task)) {
    return "Marathon health check is failing, still in its grace period";
  }
  const auto ago = std::max<std::int64_t>(current_unix_time() - task.since_seconds, 0);
  return "Marathon health check failed " + std::to_string(ago) + " s ago" +
         reason_suffix(std::string{*cause});
}

std::set<TaskKey> MarathonModule::canceled_tasks() const {
  std::set<TaskKey> tasks;
  for (const auto& [framework, marathon] : checks_.marathons()) {
    if (!marathon.results_valid) continue;
    for (const auto& [id, task] : marathon.impaired) {
      if (task.health == Health::pending && task.cause == kCanceledCause) tasks.insert(task.key);
    }
  }
  return tasks;
}

bool MarathonModule::is_failing_last_resort(const TaskKey& key) const {
  const CheckedTask* const task = find_impaired(checks_, key);
  return task != nullptr && task->health == Health::pending &&
         marathon::fails_after_grace_period(*task);
}

}  // namespace muster::daemon
