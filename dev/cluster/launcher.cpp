#include "dev/cluster/launcher.hpp"

#include <algorithm>
#include <array>
#include <csignal>
#include <cstdint>
#include <cstdio>
#include <cstring>
#include <fcntl.h>
#include <filesystem>
#include <sys/wait.h>

#include <boost/asio/as_tuple.hpp>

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
// An instance that ran this long has not failed at once: its app's launch delay starts anew.
constexpr double kStableSeconds = 20;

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

/// Marathon's have the time in them: version 1 (RFC 9562 §5.1), in steps of 100 ns since 1582.
std::string instance_uuid(Rng& rng) {
  constexpr std::uint64_t kTo1970 = 0x01B21DD213814000;
  const std::uint64_t ticks = kTo1970 + static_cast<std::uint64_t>(wall_now()) / 100;
  std::array<char, 20> time{};
  std::snprintf(
      time.data(), time.size(), "%08x-%04x-1%03x", static_cast<unsigned>(ticks & 0xFFFFFFFF),
      static_cast<unsigned>(ticks >> 32 & 0xFFFF), static_cast<unsigned>(ticks >> 48 & 0xFFF));
  return time.data() + make_uuid(rng).substr(18);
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
    Running& running = apps_.emplace_back();
    running.wanted = app.instances;
    running.app = std::move(app);
    if (running.app.version.empty()) running.app.version = marathon_time(wall_now());
    context_.marathon.add_app(running.app, wall_now());
    ensure_slots(running);
  }
}

void Launcher::ensure_slots(Running& running) {
  const auto replaced =
      static_cast<std::size_t>(std::ranges::count(running.slots, true, &Slot::replaced));
  while (running.slots.size() - replaced < running.wanted) {
    running.slots.emplace_back(running.app, static_cast<unsigned>(running.slots.size() + 1),
                               context_.executor);
  }
  unsigned rank = 0;
  for (Slot& slot : running.slots) {
    if (slot.replaced) continue;
    slot.wanted = ++rank <= running.wanted;
    if (slot.wanted && !slot.live) {
      slot.live = true;
      // Marathon suspends a resident instance when it scales down, and resumes it later.
      if (slot.reserved_node == 0) {
        slot.uuid = instance_uuid(rng_);
        slot.incarnation = 0;
      }
      tasks_.spawn(live(slot));
    } else if (!slot.wanted) {
      slot.kill = true;
      slot.wake.cancel();
    }
  }
}

asio::awaitable<void> Launcher::live(Slot& slot) {
  while (slot.wanted) {
    const bool launched = co_await launch(slot);
    if (!launched) {
      co_await rest(slot, kOfferSeconds);
      continue;
    }
    co_await until_over(slot);
    const double age = std::chrono::duration<double>(Clock::now() - slot.task->started).count();
    if (age >= kStableSeconds) slot.backoff.succeeded();
    if (finish(slot) && slot.wanted) {
      const double delay = slot.backoff.failed();
      slot.note = "restarting in " + short_seconds(delay);
      co_await rest(slot, delay);
    }
  }
  context_.marathon.expunge(task_id(slot.app->id, slot.uuid, slot.incarnation), wall_now());
  context_.publish();
  slot.live = false;
  slot.kill = false;
  slot.note.clear();
  // Scaled up again while the last task was still ending.
  for (Running& running : apps_) {
    if (&running.app == slot.app) ensure_slots(running);
  }
}

std::optional<Placement> Launcher::place(const Slot& slot) {
  std::vector<NodeLoad> loads;
  for (const Node& node : context_.nodes) {
    loads.push_back({.node = node.number, .of_this_app = 0, .of_all = 0});
  }
  for (const Running& running : apps_) {
    for (const Slot& other : running.slots) {
      if (!other.task) continue;
      NodeLoad& load = loads[other.task->at.node - 1];
      ++load.of_all;
      if (other.app == slot.app) ++load.of_this_app;
    }
  }
  std::erase_if(loads, [&](const NodeLoad& load) {
    return outages_.contains(load.node) || context_.nodes[load.node - 1].agent_stopped ||
           (slot.reserved_node != 0 && load.node != slot.reserved_node);
  });
  while (!loads.empty()) {
    const unsigned number = choose_node(loads);
    Node& node = context_.nodes[number - 1];
    std::erase_if(loads, [&](const NodeLoad& load) { return load.node == number; });
    auto ports = take_ports(*slot.app, node.ports);
    if (!ports) continue;
    Placement at{.node = number, .host_ports = std::move(*ports), .container_host = 0};
    if (slot.app->network == NetworkMode::host || context_.cni.attaches(*slot.app)) return at;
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
          .labels = app.network_labels};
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

void Launcher::prepare(Slot& slot, Task made) {
  Task& task = *(slot.task = std::move(made));
  const std::string marathon_id = task_id(slot.app->id, slot.uuid, ++slot.incarnation);
  task.id = first_task_id(*slot.app, marathon_id, slot.index, task.container_id);
  if (slot.app->resident) slot.reserved_node = task.at.node;
  Node& node = node_of(task);
  // As tasks see it: their node's /run is this folder.
  task.sandbox = "/run/muster-dev/tasks/" + task.id;
  fs::create_directories(outside(task));
  // One file per instance and not per task: what a crashed one said last is in it.
  slot.log = node.root + "/muster-dev/logs/" +
             marathon_id.substr(0, marathon_id.find(".instance-")) + "." +
             std::to_string(slot.index);
  task.environment = task_environment(*slot.app, task.at, task.id, task.sandbox, context_.path);
  task.started = Clock::now();
  context_.marathon.launch(slot.app->id, task.id, node.agent_id, task.at, wall_now());
  for (MesosTask& one : instance_tasks(*slot.app, task.at, slot.index, task.id, node.agent_id)) {
    context_.master.add_task(std::move(one));
  }
  context_.publish();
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

asio::awaitable<bool> Launcher::launch(Slot& slot) {
  auto at = place(slot);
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
    prepare(slot, std::move(made));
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
  update(slot, MesosState::starting);
  asio::steady_timer moment{context_.executor, kStartingToRunning};
  co_await moment.async_wait(asio::use_awaitable);
  update(slot, MesosState::running);
  if (mesos_check(*slot.app) != nullptr) tasks_.spawn(check_health(slot, slot.task->id));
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
      tell_at = Clock::now() + kKillingIsTold;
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

bool Launcher::finish(Slot& slot) {
  const int status = *slot.exit_status;
  Task& task = *slot.task;
  // What the command left running in its session goes with it, as Mesos destroys a container.
  if (task.pid > 0) signal_session(task.pid, SIGKILL);
  const std::string message = exit_message(status);
  const bool failed = !slot.kill;
  if (!is_terminal(task.state)) {
    MesosStatus last{.message = message};
    // Of a kill for Marathon's own checks Mesos does not know why.
    if (slot.unhealthy_kill && task.healthy == false) last.healthy = false;
    update(slot,
           slot.kill                                       ? MesosState::killed
           : WIFEXITED(status) && WEXITSTATUS(status) == 0 ? MesosState::finished
                                                           : MesosState::failed,
           std::move(last));
  }
  context_.report(label(slot) +
                  (slot.unhealthy_kill ? " killed as unhealthy: "
                   : slot.kill         ? " killed: "
                                       : " exited: ") +
                  message);
  release(*slot.app, task);
  slot.task.reset();
  return failed || slot.unhealthy_kill;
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

void Launcher::update(Slot& slot, MesosState state, MesosStatus status) {
  Task& task = *slot.task;
  task.state = state;
  status.state = state;
  status.time = wall_now();
  status.container_id = task.container_id;
  status.networks = mesos_networks(*slot.app, task.at, state != MesosState::starting);
  status.executor_pid = task.pid;
  context_.marathon.update(task.id, status);
  for (TaskUpdate& one : instance_updates(*slot.app, task.id, status)) {
    context_.master.update_task(one.task_id, std::move(one.status));
  }
  context_.publish();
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
  const TimePoint until = Clock::now() + in_clock(seconds);
  while (slot.wanted && Clock::now() < until) {
    slot.wake.expires_at(until);
    co_await slot.wake.async_wait(kToken);
  }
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
  if (!is_marathon_app(*slot.app)) return slot.app->checks.empty() ? true : slot.task->healthy;
  return context_.marathon.healthy(slot.task->id);
}

std::vector<Launcher::Row> Launcher::rows() const {
  std::vector<Row> out;
  for (const Running& running : apps_) {
    for (const Slot& slot : running.slots) {
      if (!slot.wanted && !slot.task) continue;
      Row& row = out.emplace_back();
      row.app = running.app.id;
      row.instance = slot.index;
      row.note = slot.note;
      row.state = "waiting";
      row.health = running.app.checks.empty() ? "-" : "unknown";
      if (!slot.task) continue;
      row.state = std::string{to_string(slot.task->state)}.substr(5);  // without TASK_
      const std::optional<bool> good = healthy(slot);
      if (good && !running.app.checks.empty()) row.health = *good ? "healthy" : "unhealthy";
      row.node = slot.task->at.node;
      row.address = reachable_at(running.app, slot.task->at);
      row.task_id = slot.task->id;
      row.pid = slot.task->pid;
    }
  }
  return out;
}

bool Launcher::all_running(std::string& why) const {
  unsigned wanted = 0;
  unsigned good = 0;
  for (const Running& running : apps_) {
    wanted += running.wanted;
    for (const Slot& slot : running.slots) {
      if (!slot.wanted || !slot.task || slot.task->state != MesosState::running) continue;
      if (healthy(slot) != true) continue;
      ++good;
    }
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
  for (Running& running : apps_) {
    for (Slot& slot : running.slots) {
      if (slot.task && slot.task->id == task_id) return &slot;
    }
  }
  return nullptr;
}

std::optional<std::string> Launcher::kill(const std::string& id, std::optional<int> signal) {
  Slot* slot = find(id);
  return slot == nullptr ? std::nullopt : kill(*slot, signal);
}

void Launcher::kill_unhealthy(const std::string& task_id) {
  Slot* slot = find(task_id);
  if (slot == nullptr || slot->kill) return;
  if (node_of(*slot->task).cut_off) return;  // the request does not reach it
  if (outages_.contains(slot->task->at.node)) return;
  slot->unhealthy_kill = slot->kill = true;
  slot->wake.cancel();
}

std::optional<std::string> Launcher::kill(const std::string& app_id, unsigned instance,
                                          std::optional<int> signal) {
  for (Running& running : apps_) {
    if (running.app.id != app_id && running.app.id != "/" + app_id) continue;
    for (Slot& slot : running.slots) {
      if (slot.index == instance) return kill(slot, signal);
    }
  }
  return std::nullopt;
}

Launcher::Running* Launcher::find_app(const std::string& app_id) {
  for (Running& running : apps_) {
    const bool named = running.app.id == app_id || running.app.id == "/" + app_id;
    if (named && !running.removed) return &running;
  }
  return nullptr;
}

bool Launcher::scale(const std::string& app_id, unsigned instances) {
  Running* running = find_app(app_id);
  if (running == nullptr) return false;
  running->wanted = instances;
  running->app.version = context_.marathon.scale(running->app.id, instances, wall_now());
  context_.publish();
  ensure_slots(*running);
  return true;
}

bool Launcher::remove(const std::string& app_id) {
  Running* running = find_app(app_id);
  if (running == nullptr) return false;
  running->wanted = 0;
  running->removed = true;
  context_.marathon.remove(running->app.id, wall_now());
  context_.publish();
  ensure_slots(*running);
  return true;
}

std::optional<std::string> Launcher::log_of(const std::string& which) const {
  const std::size_t hash = which.find('#');
  const std::string app = which.substr(0, hash);
  const unsigned index =
      hash == std::string::npos ? 1 : static_cast<unsigned>(std::atoi(which.c_str() + hash + 1));
  for (const Running& running : apps_) {
    const bool named = running.app.id == app || running.app.id == "/" + app;
    for (const Slot& slot : running.slots) {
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

asio::awaitable<void> Launcher::check_health(Slot& slot, std::string task_id) {
  const AppHealthCheck& check = *mesos_check(*slot.app);
  HealthState state{check};
  double wait = check.delay_seconds;
  for (;;) {
    const bool there = co_await pause(slot, wait, task_id);
    if (!there) co_return;
    wait = check.interval_seconds;
    const bool passed = co_await probe(slot);
    if (!slot.task || slot.task->id != task_id || slot.kill || slot.exit_status) co_return;
    const double age = std::chrono::duration<double>(Clock::now() - slot.task->started).count();
    const HealthState::Verdict verdict = state.result(passed, age);
    if (!verdict.report) continue;
    slot.task->healthy = verdict.healthy;
    update(slot, MesosState::running,
           {.reason = StatusReason::health_check_updated, .healthy = verdict.healthy});
    if (verdict.kill) {
      slot.unhealthy_kill = slot.kill = true;
      slot.wake.cancel();
      co_return;
    }
  }
}

asio::awaitable<bool> Launcher::probe(Slot& slot) {
  const AppHealthCheck& check = *mesos_check(*slot.app);
  if (check.kind == HealthKind::command) {
    if (slot.app->stand_in) co_return true;  // the command is the image's, as the app's own was
    const bool passed = co_await probe_command(slot);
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

asio::awaitable<bool> Launcher::probe_command(Slot& slot) {
  const AppHealthCheck& check = *mesos_check(*slot.app);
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

// Marathon's unreachable strategy: it replaces the tasks of an unreachable agent, and kills the
// surplus instances when that agent returns.

void Launcher::agent_unreachable(unsigned node) {
  if (!outages_.try_emplace(node, ++outage_count_).second) return;
  for (Running& running : apps_) {
    for (Slot& slot : running.slots) {
      if (!slot.task || slot.task->at.node != node) continue;
      context_.marathon.update(slot.task->id,
                               {.state = MesosState::unreachable, .time = wall_now()});
      if (!running.app.replaces_unreachable) continue;
      tasks_.spawn(replace_unreachable(running, slot, slot.task->id, outage_count_));
    }
  }
}

boost::asio::awaitable<void> Launcher::replace_unreachable(Running& running, Slot& slot,
                                                           std::string task_id,
                                                           std::uint64_t outage) {
  const auto still_unreachable = [&] {
    if (!slot.task || slot.task->id != task_id) return false;
    const auto current = outages_.find(slot.task->at.node);
    return current != outages_.end() && current->second == outage;
  };
  const TimePoint since = Clock::now();
  boost::asio::steady_timer timer{context_.executor};
  timer.expires_at(since + in_clock(running.app.inactive_after_seconds));
  co_await timer.async_wait(boost::asio::use_awaitable);
  if (!still_unreachable() || !slot.wanted) co_return;
  context_.report(label(slot) + " is unreachable; starting a replacement");
  slot.replaced = true;
  slot.wanted = false;
  slot.note = "unreachable, replaced";
  ensure_slots(running);

  timer.expires_at(since + in_clock(running.app.expunge_after_seconds));
  co_await timer.async_wait(boost::asio::use_awaitable);
  if (!still_unreachable()) co_return;
  slot.expunged = true;
  context_.marathon.expunge(task_id, wall_now());
  context_.publish();
}

void Launcher::agent_returned(unsigned node) {
  if (outages_.erase(node) == 0) return;
  for (Running& running : apps_) {
    for (Slot& slot : running.slots) {
      if (!slot.task || slot.task->at.node != node) continue;
      context_.marathon.update(slot.task->id, {.state = slot.task->state, .time = wall_now()});
      if (!slot.replaced) continue;
      slot.note.clear();
      // Marathon kills a task that it has expunged. Otherwise killSelection picks the instance to
      // kill: a restored slot precedes its replacement, which ensure_slots() then finds surplus.
      if (slot.expunged || running.app.kills_oldest_first) {
        slot.kill = true;
        slot.wake.cancel();
      } else {
        slot.replaced = false;
      }
    }
    ensure_slots(running);
  }
}

}  // namespace muster::dev
