#include "dev/cluster/launcher.hpp"

#include <algorithm>
#include <csignal>
#include <cstdint>
#include <cstdio>
#include <cstring>
#include <fcntl.h>
#include <filesystem>
#include <sys/wait.h>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/post.hpp>

#include "base/app.hpp"
#include "base/io/token.hpp"
#include "dev/apps/task_group.hpp"

namespace muster::dev {

namespace asio = boost::asio;
namespace fs = std::filesystem;

namespace {

// An executor needs a moment between the two updates; Mesos' took 9 ms (mesos-live recordings).
constexpr auto kStartingToRunning = std::chrono::milliseconds{9};
// A real master tells of a kill so long after the process has its signal, at the least.
constexpr Duration kKillingIsTold{50};
// A launch that finds no port or address is tried again, as offers come again.
constexpr double kOfferSeconds = 1;

std::string exit_message(int status) {
  if (WIFSIGNALED(status)) {
    return std::string{"Command terminated with signal "} + ::strsignal(WTERMSIG(status));
  }
  return "Command exited with status " + std::to_string(WEXITSTATUS(status));
}

std::string short_seconds(double seconds) {
  char text[32];
  std::snprintf(text, sizeof text, "%.3g s", seconds);
  return text;
}

/// Commands accept an app ID without its leading slash.
std::string absolute_id(const std::string& app_id) {
  return app_id.starts_with('/') ? app_id : "/" + app_id;
}

std::string reachable_at(const App& app, const Placement& at) {
  std::string node_ports;
  std::string own_ports;
  for (std::size_t i = 0; i < app.ports.size(); ++i) {
    if (at.host_ports[i]) {
      node_ports += " " + std::to_string(*at.host_ports[i]);
    } else if (app.ports[i].container_port) {
      own_ports += " " + std::to_string(*app.ports[i].container_port);
    }
  }
  std::string out;
  if (!node_ports.empty()) out = node_address(at.node) + ":" + node_ports.substr(1);
  if (!own_ports.empty()) {
    if (!out.empty()) out += ", ";
    out += own_address(at) + ":" + own_ports.substr(1);
  }
  return out.empty() ? own_address(at) : out;
}

/// Returns nothing while no check fails and some have no result.
std::optional<bool> all_pass(const std::map<std::size_t, bool>& results, std::size_t checks) {
  if (std::ranges::any_of(results, [](const auto& entry) { return !entry.second; })) return false;
  return results.size() == checks ? std::optional{true} : std::nullopt;
}

// Health checkers look whether their task is still there this often.
constexpr double kNapSeconds = 0.25;

}  // namespace

WallTime wall_now() {
  return std::chrono::duration_cast<std::chrono::nanoseconds>(
             std::chrono::system_clock::now().time_since_epoch())
      .count();
}

Launcher::Launcher(Context context)
    : context_{std::move(context)}, rng_{context_.seed}, tasks_{context_.executor} {}

void Launcher::start(std::vector<App> apps) {
  assign_service_ports(apps);
  for (App& app : apps) {
    file_order_.push_back(app.id);
    (void)context_.marathon.put(std::move(app), {.now = wall_now()});
  }
  apply_change();
}

void Launcher::apply_change() {
  context_.marathon.store(wall_now());
  context_.publish();
  follow_orders();
}

void Launcher::follow_orders() {
  for (const Order& order : context_.marathon.take_orders()) {
    Slot* slot = find_slot(order.task);
    if (slot == nullptr) {
      const Instance* instance = context_.marathon.find_instance(order.task);
      if (instance != nullptr && instance->is_scheduled()) occupy_slot(*instance);
      continue;
    }
    if (order.kind != Order::Kind::launch && slot->task && slot->task->id == order.task.task_id) {
      const bool is_unhealthy = order.kind == Order::Kind::kill_unhealthy;
      // Marathon repeats the order after the next failed check, or when the agent returns.
      if (outages_.contains(slot->task->at.node)) continue;
      if (is_unhealthy && (slot->kill || node_of(*slot->task).cut_off)) continue;
      slot->kill = true;
      if (is_unhealthy) slot->unhealthy_kill = true;
    }
    slot->wake.cancel();
  }
}

void Launcher::occupy_slot(const Instance& instance) {
  std::list<Slot>& slots = slots_[instance.app().id];
  const auto free = std::ranges::find(slots, std::string{}, &Slot::instance_id);
  Slot& slot = free != slots.end()
                   ? *free
                   : slots.emplace_back(static_cast<unsigned>(slots.size() + 1), context_.executor);
  slot.instance_id = instance.id;
  slot.app = {instance.definition, &instance.app()};
  tasks_.spawn(live(slot));
}

const Instance* Launcher::scheduled_instance(const Slot& slot) const {
  const Instance* instance = context_.marathon.find_instance(slot.ref());
  return instance != nullptr && instance->is_scheduled() ? instance : nullptr;
}

asio::awaitable<void> Launcher::live(Slot& slot) {
  co_await asio::post(context_.executor, asio::use_awaitable);  // lets follow_orders() finish
  while (const Instance* instance = scheduled_instance(slot)) {
    const double delay = static_cast<double>(instance->launch_after - wall_now()) / 1e9;
    if (!context_.marathon.has_leader()) {
      slot.note = "Marathon has no leader";
      co_await rest(slot, kOfferSeconds);
    } else if (delay > 0) {
      slot.note = "restarting in " + short_seconds(instance->launch_delay_seconds);
      co_await rest(slot, delay);
    } else if (const bool launched = co_await launch(slot, *instance); !launched) {
      co_await rest(slot, kOfferSeconds);
    } else {
      co_await until_over(slot);
      finish(slot);
    }
  }
  slot.instance_id.clear();
  slot.note.clear();
}

std::optional<Placement> Launcher::place(const Instance& instance) {
  const App& app = instance.app();
  std::vector<NodeLoad> loads;
  for (const Node& node : context_.nodes) {
    loads.push_back({.node = node.number, .of_this_app = 0, .of_all = 0});
  }
  for (const auto& [app_id, slots] : slots_) {
    for (const Slot& other : slots) {
      if (!other.task) continue;
      NodeLoad& load = loads[other.task->at.node - 1];
      ++load.of_all;
      if (app_id == app.id) ++load.of_this_app;
    }
  }
  const bool has_volume = app.resident && instance.task;
  std::erase_if(loads, [&](const NodeLoad& load) {
    return outages_.contains(load.node) || context_.nodes[load.node - 1].agent_stopped ||
           (has_volume && load.node != instance.task->at.node);
  });
  while (!loads.empty()) {
    const unsigned number = choose_node(loads);
    Node& node = context_.nodes[number - 1];
    std::erase_if(loads, [&](const NodeLoad& load) { return load.node == number; });
    auto ports = take_ports(app, node.ports);
    if (!ports) continue;
    Placement at{.node = number, .host_ports = std::move(*ports), .container_host = 0};
    if (app.network == NetworkMode::host || context_.cni.attaches(app)) return at;
    if (const auto host = node.take_container()) {
      at.container_host = *host;
      return at;
    }
    give_back_ports(at.host_ports, node.ports);
  }
  return std::nullopt;
}

Cni::Container Launcher::container_of(const App& app, const Task& task) {
  MesosContainer info = *mesos_task(app, task.at, "", "").container;
  std::vector<MesosNetwork> networks = std::move(info.further_networks);
  networks.insert(networks.begin(), {{}, app.network_name, std::move(info.forwards)});
  return {.id = task.container_id,
          .networks = std::move(networks),
          .sandbox = path_of(task.container),
          .labels = std::move(info.network_labels)};
}

std::string Launcher::attach(const App& app, Task& task) {
  if (!context_.cni.attaches(app)) return {};
  const Node& node = node_of(task);
  try {
    task.container = make_network_namespace();
    const auto results = context_.cni.add(node, container_of(app, task));
    if (!results) return results.error();
    task.at.v4 = results->front().v4;
    task.at.v6 = results->front().v6;
    for (auto result = results->begin() + 1; result != results->end(); ++result) {
      auto& addresses = task.at.further_addresses.emplace_back(1, result->v4);
      if (!result->v6.empty()) addresses.push_back(result->v6);
    }
    task.resolv_conf = container_resolv_conf(*results);
    // For Marathon's health checks, which network_sections() allows.
    run_tool({"ip", "route", "replace", task.at.v4, "via", node_address(node.number)}, "",
             {.net = context_.master_net});
  } catch (const std::exception& error) {
    if (!task.at.v4.empty()) detach(app, task);
    return error.what();
  }
  return {};
}

void Launcher::detach(const App& app, const Task& task) {
  const Node& node = node_of(task);
  const std::string wrong = context_.cni.remove(node, container_of(app, task));
  if (!wrong.empty()) context_.report(node.name() + ": " + wrong);
}

void Launcher::prepare(Slot& slot, const Instance& instance, Task made) {
  Task& task = *(slot.task = std::move(made));
  const std::string marathon_id = task_id(slot.app->id, instance.uuid, instance.incarnation + 1);
  task.id = first_task_id(*slot.app, marathon_id, slot.index, task.container_id);
  Node& node = node_of(task);
  // As tasks see it: their node's /run is this folder.
  task.sandbox = "/run/muster-dev/tasks/" + task.id;
  // One file per instance and not per task: what a crashed one said last is in it.
  slot.log = node.root + "/muster-dev/logs/" + task_prefix(slot.app->id) + "." +
             std::to_string(slot.index);
  task.environment = task_environment(*slot.app, task.at, task.id, task.sandbox, context_.path);
  task.started = Clock::now();
  context_.marathon.launch(slot.ref(), node.agent_id, task.at, wall_now());
  for (MesosTask& one : instance_tasks(*slot.app, task.at, slot.index, task.id, node.agent_id)) {
    context_.master.add_task(std::move(one));
  }
  context_.publish();
  fs::create_directories(outside(task));
  if (!task.resolv_conf.empty())
    task.mounts = node.mount_resolv_conf(task.sandbox, task.resolv_conf);
  if (task.at.container_host == 0) return;
  task.container = node.add_container(task.at.container_host);
  const MesosNetwork network = mesos_networks(*slot.app, task.at, true).front();
  const MesosTask info = mesos_task(*slot.app, task.at, "", "");
  for (const PortForward& forward : info.container->forwards) {
    node.host_ports.push_back(
        {.forward = forward, .container = container_address(task.at.node, task.at.container_host)});
  }
  if (!info.container->forwards.empty()) node.apply_host_ports();
}

asio::awaitable<bool> Launcher::launch(Slot& slot, const Instance& instance) {
  slot.app = {instance.definition, &instance.app()};  // a resident instance changes its version
  auto at = place(instance);
  if (!at) {
    slot.note = "no eligible node has the requested ports available";
    co_return false;
  }
  Task made;
  made.container_id = make_uuid(rng_);
  made.at = std::move(*at);
  // Before the master hears of the task: a node may have to wait for its subnet.
  slot.note = attach(*slot.app, made);
  if (!slot.note.empty()) {
    give_back_ports(made.at.host_ports, node_of(made).ports);
    co_return false;
  }
  slot.exit_status.reset();
  slot.kill = slot.unhealthy_kill = false;
  std::string failure;
  try {
    prepare(slot, instance, std::move(made));
    Task& task = *slot.task;
    const UniqueFd log{::open(slot.log.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644)};
    ::dprintf(log.get(), "--- %s\n", task.id.c_str());
    task.pid = spawn({.argv = task_argv(*slot.app, task.at),
                      .environment = task.environment,
                      .directory = task.sandbox,
                      .entry = entry_of(task),
                      .output = log.get()});
    context_.reaper.watch(task.pid, [&slot](int status) {
      slot.exit_status = status;
      slot.wake.cancel();
    });
  } catch (const std::exception& error) {
    failure = error.what();
  }
  if (!failure.empty()) {
    context_.report(label(slot) + ": " + failure);
    slot.exit_status = 127 << 8;  // as a shell says: not found
    update(slot, MesosState::failed, {.message = failure});
    co_return true;
  }
  update(slot, MesosState::starting, {.is_overtaken = context_.slow_acknowledgements});
  asio::steady_timer moment{context_.executor, kStartingToRunning};
  co_await moment.async_wait(asio::use_awaitable);
  update(slot, MesosState::running);
  for (const std::size_t check : mesos_checks(*slot.app)) {
    tasks_.spawn(check_health(slot, slot.task->id, check));
  }
  co_return true;
}

asio::awaitable<void> Launcher::until_over(Slot& slot) {
  bool asked = false;
  TimePoint kill_at = TimePoint::max();
  TimePoint tell_at = TimePoint::max();
  while (!slot.exit_status || tell_at != TimePoint::max()) {
    if (slot.kill && !asked) {
      asked = true;
      signal_session(slot.task->pid, SIGTERM);
      kill_at = Clock::now() + in_clock(slot.app->kill_grace_seconds);
      if (context_.marathon.options().task_killing) tell_at = Clock::now() + kKillingIsTold;
    }
    slot.wake.expires_at(std::min(kill_at, tell_at));
    co_await slot.wake.async_wait(kToken);
    if (Clock::now() >= tell_at) {
      update(slot, MesosState::killing);
      tell_at = TimePoint::max();
    }
    if (Clock::now() >= kill_at && !slot.exit_status) {
      signal_session(slot.task->pid, SIGKILL);
      kill_at = TimePoint::max();
    }
  }
}

void Launcher::finish(Slot& slot) {
  const int status = *slot.exit_status;
  Task& task = *slot.task;
  // What the command left running in its session goes with it, as Mesos destroys a container.
  if (task.pid > 0) signal_session(task.pid, SIGKILL);
  const std::string message = exit_message(status);
  if (!is_terminal(task.state)) {
    MesosStatus last{.message = message};
    // Of a kill for Marathon's own checks Mesos does not know why.
    const auto failed =
        std::ranges::find_if(task.results, [](const auto& entry) { return !entry.second; });
    if (slot.unhealthy_kill && failed != task.results.end()) last.healthy = false;
    update(slot,
           slot.kill                                       ? MesosState::killed
           : WIFEXITED(status) && WEXITSTATUS(status) == 0 ? MesosState::finished
                                                           : MesosState::failed,
           std::move(last), failed == task.results.end() ? 0 : failed->first);
  }
  context_.report(label(slot) +
                  (slot.unhealthy_kill ? " killed as unhealthy: "
                   : slot.kill         ? " killed: "
                                       : " exited: ") +
                  message);
  release(*slot.app, task);
  slot.task.reset();
}

std::string Launcher::outside(const Task& task) const {
  return context_.nodes[task.at.node - 1].root + task.sandbox.substr(std::strlen("/run"));
}

void Launcher::release(const App& app, Task& task) {
  Node& node = node_of(task);
  std::error_code ignored;
  fs::remove_all(outside(task), ignored);
  give_back_ports(task.at.host_ports, node.ports);
  if (!task.at.v4.empty()) detach(app, task);
  if (task.at.container_host == 0) return;
  const std::string address = container_address(task.at.node, task.at.container_host);
  const std::size_t removed = std::erase_if(
      node.host_ports, [&](const HostPort& port) { return port.container == address; });
  try {
    if (removed > 0) node.apply_host_ports();
  } catch (const std::exception& error) {
    context_.report(node.name() + ": " + error.what());
  }
  node.containers.erase(task.at.container_host);
}

void Launcher::update(Slot& slot, MesosState state, MesosStatus status, std::size_t check) {
  Task& task = *slot.task;
  task.state = state;
  status.state = state;
  status.time = wall_now();
  status.container_id = task.container_id;
  status.networks = mesos_networks(*slot.app, task.at, state != MesosState::starting);
  status.executor_pid = task.pid;
  if (const auto outage = outages_.find(task.at.node); outage == outages_.end()) {
    MesosStatus combined = status;
    if (status.healthy) combined.healthy = task.healthy;
    context_.marathon.update(slot.ref(), combined, check);
  } else if (is_terminal(state)) {
    outage->second.emplace_back(slot.ref(), status);
  }
  for (TaskUpdate& one : instance_updates(*slot.app, task.id, status, check)) {
    context_.master.update_task(one.task_id, std::move(one.status));
  }
  context_.publish();
  follow_orders();
}

int Launcher::net_of(const Task& task) {
  return task.container.valid() ? task.container.get() : node_of(task).spaces.net.get();
}

Entry Launcher::entry_of(const Task& task) {
  Entry entry = node_of(task).spaces.entry();
  entry.net = net_of(task);
  if (task.mounts.valid()) entry.mount = task.mounts.get();
  return entry;
}

asio::awaitable<void> Launcher::rest(Slot& slot, double seconds) {
  slot.wake.expires_after(in_clock(seconds));
  co_await slot.wake.async_wait(kToken);
}

void Launcher::stop() {
  tasks_.stop();
}

asio::awaitable<void> Launcher::join() {
  return tasks_.join();
}

// ---- status and commands -----------------------------------------------------------------------

std::string Launcher::label(const Slot& slot) const {
  return slot.app->id + " #" + std::to_string(slot.index) +
         (slot.task ? " on " + context_.nodes[slot.task->at.node - 1].name() : "");
}

std::optional<bool> Launcher::healthy(const Slot& slot) const {
  const Instance* instance = context_.marathon.find_instance(slot.ref());
  return instance == nullptr ? slot.task->healthy : task_health(*instance);
}

std::vector<Launcher::Row> Launcher::rows() const {
  std::vector<Row> out;
  for (const auto& [app_id, slots] : slots_) {
    for (const Slot& slot : slots) {
      if (!slot.task && scheduled_instance(slot) == nullptr) continue;
      Row& row = out.emplace_back();
      row.app = app_id;
      row.instance = slot.index;
      row.note = slot.note;
      row.state = "waiting";
      row.health = slot.app->checks.empty() ? "-" : "unknown";
      if (!slot.task) continue;
      row.state = std::string{to_string(slot.task->state)}.substr(5);  // without TASK_
      const std::optional<bool> good = healthy(slot);
      if (good && !slot.app->checks.empty()) row.health = *good ? "healthy" : "unhealthy";
      row.node = slot.task->at.node;
      row.address = reachable_at(*slot.app, slot.task->at);
      row.task_id = slot.task->id;
      row.pid = slot.task->pid;
      const Instance* instance = context_.marathon.find_instance(slot.ref());
      if (instance == nullptr || instance->task->inactive) row.note = "unreachable, replaced";
    }
  }
  std::ranges::stable_sort(
      out, {}, [this](const Row& row) { return std::ranges::find(file_order_, row.app); });
  return out;
}

bool Launcher::all_running(std::string& why) const {
  unsigned wanted = 0;
  unsigned good = 0;
  for (const auto& [app_id, record] : context_.marathon.apps()) {
    if (record.deleted) continue;
    const auto is_good = [](const Instance& instance) {
      return instance.is_wanted() && instance.is_in(MesosState::running) &&
             task_health(instance) == true;
    };
    wanted += record.app().instances;
    good += std::min(record.app().instances,
                     static_cast<unsigned>(std::ranges::count_if(record.instances, is_good)));
  }
  why = std::to_string(good) + "/" + std::to_string(wanted) + " tasks running";
  return good == wanted;
}

std::optional<std::string> Launcher::kill(Slot& slot, std::optional<int> signal) {
  if (!slot.task || slot.task->pid == 0) return std::nullopt;
  const std::string what = label(slot) + " (" + slot.task->id + ")";
  if (signal) {
    // To the session and not to its first process alone: killing a shell would leave its child.
    signal_session(slot.task->pid, *signal);
    return "sent signal " + std::to_string(*signal) + " to " + what;
  }
  slot.kill = true;
  slot.wake.cancel();
  return "killing " + what;
}

Launcher::Slot* Launcher::find(const std::string& task_id) {
  for (auto& [app_id, slots] : slots_) {
    for (Slot& slot : slots) {
      if (slot.task && slot.task->id == task_id) return &slot;
    }
  }
  return nullptr;
}

Launcher::Slot* Launcher::find_slot(const TaskRef& ref) {
  std::list<Slot>& slots = slots_[ref.app_id];
  const auto found = std::ranges::find(slots, ref.instance_id, &Slot::instance_id);
  return found == slots.end() ? nullptr : &*found;
}

std::optional<std::string> Launcher::kill(const std::string& id, std::optional<int> signal) {
  Slot* slot = find(id);
  return slot == nullptr ? std::nullopt : kill(*slot, signal);
}

std::optional<std::string> Launcher::kill(const std::string& app_id, unsigned instance,
                                          std::optional<int> signal) {
  const auto slots = slots_.find(absolute_id(app_id));
  if (slots == slots_.end()) return std::nullopt;
  const auto slot = std::ranges::find(slots->second, instance, &Slot::index);
  return slot == slots->second.end() ? std::nullopt : kill(*slot, signal);
}

bool Launcher::scale(const std::string& app_id, unsigned instances) {
  if (context_.marathon.find_app(absolute_id(app_id)) == nullptr) return false;
  (void)context_.marathon.scale(absolute_id(app_id), instances, {.now = wall_now(), .force = true});
  apply_change();
  return true;
}

bool Launcher::remove(const std::string& app_id) {
  if (context_.marathon.find_app(absolute_id(app_id)) == nullptr) return false;
  (void)context_.marathon.remove(absolute_id(app_id), {.now = wall_now(), .force = true});
  apply_change();
  return true;
}

std::optional<std::string> Launcher::log_of(const std::string& which) const {
  const std::size_t hash = which.find('#');
  const std::string app = which.substr(0, hash);
  const unsigned index =
      hash == std::string::npos ? 1 : static_cast<unsigned>(std::atoi(which.c_str() + hash + 1));
  for (const auto& [app_id, slots] : slots_) {
    const bool named = app_id == absolute_id(app);
    for (const Slot& slot : slots) {
      const bool this_one = slot.task && slot.task->id == which;
      if ((this_one || (named && slot.index == index)) && !slot.log.empty()) {
        return slot.log;
      }
    }
  }
  return std::nullopt;
}

// ---- health checks -----------------------------------------------------------------------------

asio::awaitable<bool> Launcher::pause(Slot& slot, double seconds, std::string task_id) {
  const TimePoint until = Clock::now() + in_clock(seconds);
  asio::steady_timer nap{context_.executor};
  const auto there = [&] { return slot.task && slot.task->id == task_id && !slot.kill; };
  while (there() && Clock::now() < until) {
    nap.expires_at(std::min(until, Clock::now() + in_clock(kNapSeconds)));
    co_await nap.async_wait(asio::use_awaitable);
  }
  co_return there();
}

asio::awaitable<void> Launcher::check_health(Slot& slot, std::string task_id, std::size_t index) {
  const AppHealthCheck check = slot.app->checks[index];
  HealthState state{check};
  double wait = check.delay_seconds;
  for (;;) {
    const bool there = co_await pause(slot, wait, task_id);
    if (!there) co_return;
    wait = check.interval_seconds;
    const bool passed = co_await probe(slot, check);
    if (!slot.task || slot.task->id != task_id || slot.kill || slot.exit_status) co_return;
    const double age = std::chrono::duration<double>(Clock::now() - slot.task->started).count();
    const HealthState::Verdict verdict = state.result(passed, age);
    if (!verdict.report) continue;
    slot.task->results[index] = verdict.healthy;
    slot.task->healthy = all_pass(slot.task->results, mesos_checks(*slot.app).size());
    update(slot, MesosState::running,
           {.reason = StatusReason::health_check_updated, .healthy = verdict.healthy}, index);
    if (verdict.kill) {
      slot.unhealthy_kill = slot.kill = true;
      slot.wake.cancel();
      co_return;
    }
  }
}

asio::awaitable<bool> Launcher::probe(Slot& slot, AppHealthCheck check) {
  if (check.kind == HealthKind::command) {
    if (slot.app->stand_in) co_return true;  // the command is the image's, as the app's own was
    const bool passed = co_await probe_command(slot, check);
    co_return passed;
  }
  const std::uint16_t port = checked_port(*slot.app, check, slot.task->at).value_or(0);
  int socket = -1;
  try {
    socket = socket_in(net_of(*slot.task)).release();
  } catch (const std::exception&) {
    co_return false;
  }
  const Probe what = check.kind == HealthKind::tcp      ? Probe::connect
                     : check.tls && !slot.app->stand_in ? Probe::https
                                                        : Probe::http;
  const bool passed = co_await probe_port(socket, port, what, check.path, check.timeout_seconds);
  co_return passed;
}

asio::awaitable<bool> Launcher::probe_command(Slot& slot, AppHealthCheck check) {
  std::optional<int> ended;
  asio::steady_timer limit{context_.executor};
  int pid = 0;
  try {
    pid = spawn({.argv = {"/bin/sh", "-c", check.command},
                 .environment = slot.task->environment,
                 .directory = slot.task->sandbox,
                 .entry = entry_of(*slot.task)});
  } catch (const std::exception&) {
    co_return false;
  }
  // Whatever ends this coroutine: the reaper must not call into a frame that is gone.
  struct Watch {
    Reaper& reaper;
    int pid;
    ~Watch() { reaper.forget(pid); }
  } const watch{context_.reaper, pid};
  limit.expires_after(in_clock(check.timeout_seconds));
  context_.reaper.watch(pid, [&](int status) {
    ended = status;
    limit.cancel();
  });
  co_await limit.async_wait(kToken);
  if (!ended) signal_session(pid, SIGKILL);
  co_return ended&& WIFEXITED(*ended) && WEXITSTATUS(*ended) == 0;
}

// ---- unreachable agents ------------------------------------------------------------------------

std::vector<Launcher::Slot*> Launcher::tasks_on(unsigned node) {
  std::vector<Slot*> found;
  for (auto& [app_id, slots] : slots_) {
    for (Slot& slot : slots) {
      if (slot.task && slot.task->at.node == node) found.push_back(&slot);
    }
  }
  return found;
}

void Launcher::agent_unreachable(unsigned node) {
  if (!outages_.try_emplace(node).second) return;
  for (const Slot* slot : tasks_on(node)) {
    context_.marathon.update(slot->ref(), {.state = MesosState::unreachable,
                                           .time = wall_now(),
                                           .message = "health check timed out"});
  }
  follow_orders();
}

void Launcher::agent_returned(unsigned node) {
  auto outage = outages_.extract(node);
  if (!outage) return;
  for (auto& [task, status] : outage.mapped()) {
    status.time = wall_now();
    context_.marathon.update(task, status);
  }
  for (const Slot* slot : tasks_on(node)) {
    const Task& task = *slot->task;
    context_.marathon.update(slot->ref(), {.state = task.state,
                                           .time = wall_now(),
                                           .healthy = task.healthy,
                                           .networks = mesos_networks(*slot->app, task.at, true)});
  }
  follow_orders();
}

}  // namespace muster::dev
