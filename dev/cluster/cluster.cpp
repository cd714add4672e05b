#include "dev/cluster/cluster.hpp"

#include <algorithm>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <fcntl.h>
#include <random>
#include <stdexcept>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <boost/asio/as_tuple.hpp>

#include "base/endpoint.hpp"
#include "base/io/either.hpp"
#include "base/io/token.hpp"
#include "base/label.hpp"
#include "dev/cluster/cluster_impl.hpp"
#include "dev/cluster/health.hpp"
#include "dev/mesos/master_json.hpp"

namespace muster::dev {

namespace asio = boost::asio;
namespace json = boost::json;

namespace {

constexpr const char* kDirectory = "/run/muster-dev";
// Enough for the output of tasks and daemons; a task that prints for ever fills this and not the
// machine's memory.
constexpr const char* kTmpfsOptions = "mode=0755,size=512m";
constexpr std::uint16_t kMetricsPort = 61421;
constexpr double kReadyProbeSeconds = 1;
constexpr auto kReadyEvery = std::chrono::milliseconds{100};
// What a master took to come back, with agents following one by one (mesos-live recordings).
constexpr auto kRoutesAfter = std::chrono::milliseconds{50};
constexpr auto kRecoveredAfter = std::chrono::milliseconds{400};
constexpr auto kFirstAgentAfter = std::chrono::milliseconds{1600};
constexpr auto kNextAgentAfter = std::chrono::milliseconds{250};

void mount_private() {
  if (::mount("none", "/", nullptr, MS_REC | MS_PRIVATE, nullptr) != 0 ||
      ::mount("muster-dev", "/run", "tmpfs", MS_NOSUID | MS_NODEV, kTmpfsOptions) != 0 ||
      ::mount("proc", "/proc", "proc", MS_NOSUID | MS_NODEV | MS_NOEXEC, nullptr) != 0) {
    throw std::system_error{errno, std::generic_category(), "cannot mount /run and /proc"};
  }
}

/// The first named VIP an app asks for, as something to type; empty if there is none.
std::string first_vip(const std::vector<App>& apps) {
  for (const App& app : apps) {
    for (const AppPort& port : app.ports) {
      for (const Label& label : port.labels) {
        const std::size_t colon = label.value.rfind(':');
        if (!label.key.starts_with("VIP") || colon == std::string::npos) continue;
        const std::string name = domain_fragment(label.value.substr(0, colon));
        if (name.empty() || IpAddress::parse(label.value.substr(0, colon))) continue;
        const std::string target =
            name + ".marathon.l4lb.thisdcos.directory" + label.value.substr(colon);
        if (port.protocols.front() == "udp") return "muster-dev load --seconds 1 --udp " + target;
        return "curl http://" + target + "/";
      }
    }
  }
  return "";
}

MesosAgent mesos_agent(const Node& node) {
  const std::string address = node_address(node.number);
  return {.id = node.agent_id,
          .hostname = address,
          .address = address,
          .port = kAgentPort,
          .cpus = 64,
          .mem = 65536,
          .disk = 65536,
          .attributes = {{.key = "node", .value = node.name()}}};
}

constexpr auto kPoll = std::chrono::milliseconds{100};

std::string text(const json::object& request, std::string_view key) {
  const json::value* found = request.if_contains(key);
  return found != nullptr && found->is_string() ? std::string{found->get_string()} : std::string{};
}

bool flag(const json::object& request, std::string_view key) {
  const json::value* found = request.if_contains(key);
  return found != nullptr && found->is_bool() && found->get_bool();
}

std::optional<std::int64_t> integer(const json::object& request, std::string_view key) {
  const json::value* found = request.if_contains(key);
  if (found == nullptr || !found->is_int64()) return std::nullopt;
  return found->get_int64();
}

ControlAnswer said(std::string_view what) {
  ControlAnswer out;
  out.body["said"] = what;
  return out;
}

UniqueFd copy_of(const UniqueFd& fd) {
  return UniqueFd{::fcntl(fd.get(), F_DUPFD_CLOEXEC, 3)};
}

// The time in which nobody leads, and the old leader's process starts anew (a master that loses
// its leadership exits).
constexpr auto kNobodyLeads = std::chrono::milliseconds{200};

constexpr double kRestartSeconds = 1;  // a real Marathon takes about 10 s

}  // namespace

Cluster::Cluster(ClusterOptions options, ClusterHandles handles)
    : options_{std::move(options)},
      handles_{std::move(handles)},
      reaper_{io_.get_executor()},
      tasks_{io_.get_executor()} {}

int Cluster::run() {
  tasks_.spawn(watch_life());
  build_network();
  start_masters();
  start_agents();
  start_marathon();
  cni_ = std::make_unique<Cni>(options_.cni, options_.apps);
  const auto report = [this](std::string line) {
    terminal_.line("[" + terminal_.age() + "] " + line);
  };
  daemons_ = std::make_unique<Daemons>(
      Daemons::Context{.nodes = network_.nodes,
                       .reaper = reaper_,
                       .muster = options_.muster,
                       .extra_config = options_.extra_config,
                       .haproxy = options_.haproxy,
                       .marathon = options_.marathon,
                       .marathon_credentials = options_.marathon_credentials,
                       .source = options_.source,
                       .networks = cni_->networks(),
                       .allow_marathon = has_marathon_checks(options_.apps, cni_->networks()),
                       .path = options_.path,
                       .report = report});
  launcher_ = std::make_unique<Launcher>(
      Launcher::Context{.executor = io_.get_executor(),
                        .master = *master_,
                        .marathon = *marathon_,
                        .nodes = network_.nodes,
                        .reaper = reaper_,
                        .cni = *cni_,
                        .master_net = network_.master.get(),
                        .publish = [this] { publish(); },
                        .report = report,
                        .path = options_.path,
                        .seed = std::random_device{}(),
                        .slow_acknowledgements = options_.slow_acknowledgements});
  control_ = std::make_unique<ControlServer>(
      io_.get_executor(), std::move(handles_.control),
      [this](boost::json::object request, ControlServer::Progress progress) {
        return control(std::move(request), std::move(progress));
      });
  if (handles_.status_listener.valid()) {
    status_page_ =
        std::make_unique<PortForwarder>(io_.get_executor(), std::move(handles_.status_listener),
                                        network_.nodes.front().spaces.net.get(), kMetricsPort);
  }
  greet();
  vip_ = first_vip(options_.apps);
  launcher_->start(std::move(options_.apps));
  daemons_->start_all();
  tasks_.spawn(announce_ready());
  io_.run();
  return 0;
}

void Cluster::build_network() {
  mount_private();
  network_ = Network::build(options_.nodes, kDirectory);
}

void Cluster::start_masters() {
  const WallTime now = wall_now();
  const std::string cluster = options_.name;
  std::random_device seed;
  master_ = std::make_unique<Master>(
      Master::Identity{.address = master_address(), .port = kMasterPort, .cluster = cluster},
      seed(), now);
  standby_ = std::make_unique<Master>(
      Master::Identity{.address = standby_address(), .port = kMasterPort, .cluster = cluster},
      seed(), now);
  standby_->set_phase(MasterPhase::standby);
  faults_ = std::make_unique<MasterFaults>(acts());
  HttpServer::Options options;
  options.handler = [this](const ApiRequest& request) { return master_answer(true, request); };
  options.stream_head = [this] {
    return std::vector<std::string>{event_subscribed(*master_), event_heartbeat()};
  };
  options.heartbeat = {event_heartbeat()};
  options.heartbeat_seconds = kHeartbeatSeconds;
  master_http_ = std::make_unique<HttpServer>(io_.get_executor(), options);
  options.handler = [this](const ApiRequest& request) { return master_answer(false, request); };
  standby_http_ = std::make_unique<HttpServer>(io_.get_executor(), options);
  const int net = network_.master.get();
  master_http_->listen(listen_in(net, master_address(), kMasterPort).release());
  standby_http_->listen(listen_in(net, standby_address(), kMasterPort).release());
}

void Cluster::start_agents() {
  const WallTime now = wall_now();
  for (Node& node : network_.nodes) {
    node.agent_id = master_->next_agent_id();
    const MesosAgent agent = mesos_agent(node);
    master_->add_agent(agent, now);
    agents_.emplace_back(io_.get_executor(), *master_, agent, now,
                         listen_in(node.spaces.net.get(), agent.address, kAgentPort).release());
  }
  master_->subscribe_framework(now);
}

std::string Cluster::status_url() const {
  return status_page_ ? "http://127.0.0.1:" + std::to_string(status_page_->port()) + "/" : "";
}

void Cluster::greet() {
  const std::string last = std::to_string(options_.nodes);
  terminal_.line("muster-dev: cluster \"" + options_.name + "\", " + last +
                 (options_.nodes == 1 ? " node" : " nodes") + "; press Ctrl-C to stop");
  std::vector<std::vector<std::string>> rows;
  for (const Node& node : network_.nodes) {
    rows.push_back({node.name(), node_address(node.number), node_address6(node.number),
                    "containers " + container_subnet(node.number)});
  }
  rows.push_back(
      {"master", master_address() + ":5050", "", "standby " + standby_address() + ":5050"});
  const std::string port = ":" + std::to_string(kMarathonPort);
  rows.push_back({"marathon", master_address() + port, "", "standby " + standby_address() + port});
  for (const std::string& network : cni_->networks()) {
    rows.push_back({"network " + network, "", "", "managed by muster-cni"});
  }
  std::string table = aligned(rows, "  ");
  table.pop_back();
  terminal_.line(table);
  if (options_.is_rootless) {
    terminal_.line(
        "Running in a user namespace. The bpf driver needs root. On recent kernels, so do network "
        "policy and two load balancer rules, which each daemon's log then names.");
  }
  if (status_page_) terminal_.line("Status page of node1: " + status_url());
  const std::string name = name_option();
  terminal_.line("In another terminal: muster-dev ps" + name + "; muster-dev exec" + name +
                 " 1 -- sh; muster-dev logs" + name + " 1");
}

std::string Cluster::name_option() const {
  return options_.name == "default" ? "" : " --name " + options_.name;
}

void Cluster::publish() {
  const std::vector<std::string> events = master_->take_events();
  if (master_up_) leading_http().publish(events);
  marathon_server_->publish();
}

asio::awaitable<void> Cluster::watch_life() {
  asio::posix::stream_descriptor life{io_, ::dup(handles_.life.get())};
  char octet;
  co_await life.async_read_some(asio::buffer(&octet, 1), kToken);
  // As pid 1 of the namespace: the kernel kills everything in it, and with the last holder of
  // each go namespaces, cables and the tmpfs. There is nothing to tidy by hand.
  ::_exit(0);
}

asio::awaitable<bool> Cluster::node_ready(unsigned node) {
  if (daemons_->of(node).pid == 0) co_return false;
  int socket = -1;
  try {
    socket = socket_in(network_.nodes[node - 1].spaces.net.get()).release();
  } catch (const std::exception&) {  // out of descriptors, say
    co_return false;
  }
  const unsigned status = co_await probe_http(socket, kMetricsPort, "/readyz", kReadyProbeSeconds);
  co_return status == 200;
}

asio::awaitable<bool> Cluster::all_ready(bool apps_only, std::string* why) {
  bool good = launcher_->all_running(*why);
  if (apps_only) co_return good;
  unsigned ready = 0;
  for (const Node& node : network_.nodes) {
    const bool one = co_await node_ready(node.number);
    if (one) ++ready;
  }
  *why += ", " + std::to_string(ready) + "/" + std::to_string(options_.nodes) + " nodes ready";
  co_return good&& ready == options_.nodes;
}

asio::awaitable<void> Cluster::announce_ready() {
  for (;;) {  // as long as it takes: the supervisor decides when it is too long
    std::string why;
    const bool ready = co_await all_ready(false, &why);
    if (ready) break;
    terminal_.status("waiting: " + why);
    co_await sleep_for(kReadyEvery);
  }
  terminal_.settle(
      "[" + terminal_.age() + "] ready: all tasks are running and all nodes are ready" +
      (vip_.empty() ? "" : "; try: muster-dev exec" + name_option() + " 1 -- " + vip_));
  [[maybe_unused]] const auto told = ::write(handles_.life.get(), "ready\n", 6);
}

asio::awaitable<void> Cluster::bring_master_back() {
  ++following_;  // those that followed the former one do so no more
  master_->restart(wall_now());
  const std::string address = master_->identity().address;
  leading_http().listen(listen_in(network_.master.get(), address, kMasterPort).release());
  master_up_ = true;
  co_await sleep_for(kRoutesAfter);
  co_await agents_follow();
}

asio::awaitable<void> Cluster::agents_follow() {
  // A master that goes meanwhile has others after it.
  const std::uint64_t mine = ++following_;
  master_->set_phase(MasterPhase::recovering);
  co_await sleep_for(kRecoveredAfter);
  if (mine != following_) co_return;
  master_->set_phase(MasterPhase::leading);
  co_await sleep_for(kFirstAgentAfter);
  bool subscribed = false;
  for (const Node& node : network_.nodes) {
    if (mine != following_) co_return;
    if (!node.agent_stopped) master_->agent_returns(node.agent_id, wall_now());
    publish();
    co_await sleep_for(kNextAgentAfter);
    if (!std::exchange(subscribed, true)) {
      master_->subscribe_framework(wall_now());
      publish();
    }
  }
}

int run_cluster(ClusterOptions options, ClusterHandles handles) {
  ::prctl(PR_SET_PDEATHSIG, SIGKILL);
  ::setsid();  // Ctrl-C is the supervisor's to hear
  ::signal(SIGPIPE, SIG_IGN);
  // Never destroyed: what it holds ends with this process, which is all there is to do.
  Cluster cluster{std::move(options), std::move(handles)};
  try {
    ::_exit(cluster.run());
  } catch (const std::exception& error) {
    std::fprintf(stderr, "muster-dev: %s\n", error.what());
    ::_exit(1);
  }
}

// ---- control commands --------------------------------------------------------------------------

unsigned Cluster::node_number(const json::object& request) const {
  const std::int64_t number = integer(request, "node").value_or(0);
  if (number < 1 || number > options_.nodes) {
    throw std::runtime_error{"no such node; expected 1 to " + std::to_string(options_.nodes)};
  }
  return static_cast<unsigned>(number);
}

asio::awaitable<ControlAnswer> Cluster::control(json::object request,
                                                ControlServer::Progress progress) {
  ControlAnswer out;
  try {
    out = co_await answer(std::move(request), std::move(progress));
  } catch (const boost::system::system_error& error) {
    if (error.code() == asio::error::operation_aborted) throw;
    out.body["error"] = error.what();
  } catch (const std::runtime_error& error) {
    out.body["error"] = error.what();
  }
  co_return out;
}

asio::awaitable<ControlAnswer> Cluster::answer(json::object request,
                                               ControlServer::Progress progress) {
  const std::string command = text(request, "command");
  ControlAnswer out;
  if (command == "ps") {
    out = co_await show();
  } else if (command == "wait") {
    const double seconds = static_cast<double>(integer(request, "seconds").value_or(60));
    out = co_await wait_ready(seconds, flag(request, "apps"), progress);
  } else if (command == "exec") {
    out = enter(node_number(request), flag(request, "container"));
  } else if (command == "logs") {
    out = logs(text(request, "which"));
  } else if (command == "kill") {
    out = kill(request);
  } else if (command == "scale") {
    const std::string app = text(request, "app");
    const std::int64_t to = integer(request, "instances").value_or(-1);
    if (to < 0 || to > 1000) throw std::runtime_error{"instances: expected 0 to 1000"};
    if (!launcher_->scale(app, static_cast<unsigned>(to))) {
      throw std::runtime_error{"app " + app + " not found; list apps with muster-dev ps"};
    }
    out = said("scaled " + app + " to " + std::to_string(to) + " instances");
  } else if (command == "remove") {
    const std::string app = text(request, "app");
    if (!launcher_->remove(app))
      throw std::runtime_error{"app " + app + " not found; list apps with muster-dev ps"};
    out = said("removed " + app);
  } else if (command == "kill-agent") {
    const unsigned node = node_number(request);
    if (!daemons_->kill(node, flag(request, "restart"))) {
      throw std::runtime_error{"the daemon is not running on that node"};
    }
    out = said("killed the daemon on node" + std::to_string(node));
  } else if (command == "start-agent") {
    const unsigned node = node_number(request);
    if (!daemons_->start(node))
      throw std::runtime_error{"the daemon is already running on that node"};
    out = said("started the daemon on node" + std::to_string(node));
  } else if (command == "master") {
    out = master_command(text(request, "action"));
  } else if (command == "marathon") {
    out = said(marathon_command(text(request, "action"), text(request, "value")));
  } else if (command == "cut" || command == "heal") {
    out = cut(node_number(request), command == "heal");
  } else if (command == "stop") {
    auto timer = std::make_shared<asio::steady_timer>(io_, kFarewell);
    timer->async_wait([timer](const boost::system::error_code&) { ::_exit(0); });
    out = said("stopped");
  } else {
    throw std::runtime_error{
        "unknown command; the cluster may have been started by a different version of muster-dev"};
  }
  co_return out;
}

asio::awaitable<ControlAnswer> Cluster::show() {
  json::array nodes;
  for (const Node& node : network_.nodes) {
    const Daemons::Daemon& daemon = daemons_->of(node.number);
    const bool ready = co_await node_ready(node.number);
    const int pid =
        daemon.pid == 0 ? 0 : host_pid(handles_.host_proc.get(), handles_.host_pid, daemon.pid);
    nodes.push_back({{"node", node.name()},
                     {"address", node_address(node.number)},
                     {"address6", node_address6(node.number)},
                     {"muster", daemon.pid == 0 ? daemon.note : "running"},
                     {"pid", pid},
                     {"ready", ready}});
  }
  json::array tasks;
  for (const Launcher::Row& row : launcher_->rows()) {
    const int pid =
        row.pid == 0 ? 0 : host_pid(handles_.host_proc.get(), handles_.host_pid, row.pid);
    tasks.push_back({{"app", row.app},
                     {"instance", row.instance},
                     {"state", row.state},
                     {"health", row.health},
                     {"node", row.node == 0 ? "" : "node" + std::to_string(row.node)},
                     {"address", row.address},
                     {"task", row.task_id},
                     {"note", row.note},
                     {"pid", pid}});
  }
  ControlAnswer out;
  out.body["name"] = options_.name;
  out.body["age"] = terminal_.age();
  out.body["master"] = !master_up_                                ? "gone"
                       : master_->phase() != MasterPhase::leading ? "recovering"
                       : master_->has_recovered_agents()          ? "agents coming back"
                                                                  : "leading";
  out.body["marathon"] = marathon_server_->state();
  out.body["status_url"] = status_url();
  out.body["nodes"] = std::move(nodes);
  out.body["tasks"] = std::move(tasks);
  co_return out;
}

asio::awaitable<ControlAnswer> Cluster::wait_ready(double seconds, bool apps_only,
                                                   ControlServer::Progress progress) {
  const TimePoint until =
      Clock::now() + std::chrono::duration_cast<Clock::duration>(
                         std::chrono::duration<double>{std::min(seconds, 86400.0)});
  std::string told;
  asio::steady_timer timer{io_};
  for (;;) {
    std::string why;
    const bool ready = co_await all_ready(apps_only, &why);
    if (ready) co_return said("ready: " + why);
    if (why != told) progress(why);
    told = why;
    if (Clock::now() >= until)
      throw std::runtime_error{"timed out waiting for the cluster: " + why};
    timer.expires_after(kPoll);
    co_await timer.async_wait(asio::use_awaitable);
  }
}

ControlAnswer Cluster::enter(unsigned number, bool container) {
  const Node& node = network_.nodes[number - 1];
  ControlAnswer out;
  out.descriptors.emplace_back(::open("/proc/1/ns/pid", O_RDONLY | O_CLOEXEC));
  out.descriptors.push_back(copy_of(container ? node.neighbour : node.spaces.net));
  out.descriptors.push_back(copy_of(node.spaces.mount));
  out.descriptors.push_back(copy_of(node.spaces.uts));
  out.body["path"] = options_.path;
  out.body["config"] = kNodeConfigFile;
  return out;
}

ControlAnswer Cluster::logs(const std::string& which) {
  std::string path;
  const std::string digits = which.starts_with("node") ? which.substr(4) : which;
  if (!digits.empty() && digits.find_first_not_of("0123456789") == std::string::npos) {
    const unsigned long node = std::strtoul(digits.c_str(), nullptr, 10);
    if (node < 1 || node > options_.nodes) throw std::runtime_error{"no such node"};
    path = daemons_->log_of(static_cast<unsigned>(node));
  } else if (const auto found = launcher_->log_of(which)) {
    path = *found;
  } else {
    throw std::runtime_error{"no such task; specify a node number, a task ID, /app or /app#2"};
  }
  ControlAnswer out;
  out.descriptors.emplace_back(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  if (!out.descriptors.back().valid()) throw std::runtime_error{"there is no log output yet"};
  return out;
}

ControlAnswer Cluster::kill(const json::object& request) {
  std::optional<int> signal;
  if (const auto number = integer(request, "signal")) signal = static_cast<int>(*number);
  const std::string task = text(request, "task");
  const std::string app = text(request, "app");
  const auto instance = static_cast<unsigned>(integer(request, "instance").value_or(1));
  const auto done =
      task.empty() ? launcher_->kill(app, instance, signal) : launcher_->kill(task, signal);
  if (!done) throw std::runtime_error{"no such task is running; list tasks with muster-dev ps"};
  return said(*done);
}

ControlAnswer Cluster::master_command(const std::string& action) {
  if (action == "failover") {
    const std::string problem = fail_over();
    if (!problem.empty()) throw std::runtime_error{problem};
    return said("failing over to the standby master; the Mesos agents reregister in a few seconds");
  }
  if (action == "kill") {
    if (!master_up_ || master_->phase() != MasterPhase::leading) {
      throw std::runtime_error{master_up_ ? "the master is still recovering"
                                          : "the master is already stopped"};
    }
    master_up_ = false;
    master_->set_phase(MasterPhase::starting);  // so that nothing is announced meanwhile
    leading_http().close();
    return said("stopped the master");
  }
  if (master_up_) throw std::runtime_error{"the master is already running"};
  tasks_.spawn(bring_master_back());
  return said("starting the master; the Mesos agents reregister in a few seconds");
}

ControlAnswer Cluster::cut(unsigned node, bool heal) {
  // Its port of the switch: the node itself notices nothing but silence.
  run_tool({"ip", "link", "set", "p" + std::to_string(node), heal ? "up" : "down"}, "", {});
  network_.nodes[node - 1].cut_off = !heal;
  return said("node" + std::to_string(node) +
              (heal ? " is reconnected to" : " is disconnected from") + " the network");
}

// ---- master faults -----------------------------------------------------------------------------

ApiResponse Cluster::master_answer(bool first, const ApiRequest& request) {
  if (auto done = faults_->control(request)) {
    publish();
    return std::move(*done);
  }
  std::optional<std::string> leader;
  if (master_up_) leader = master_->identity().address + ":" + std::to_string(kMasterPort);
  const bool leads = first != second_leads_;
  ApiResponse response = muster::dev::answer(request, leads ? *master_ : *standby_, leader);
  faults_->spoil(request, response);
  return response;
}

MasterFaults::Acts Cluster::acts() {
  return {
      .say =
          [this](std::string record) {
            leading_http().publish({std::move(record)});
            return std::string{};
          },
      .hang_up =
          [this] {
            leading_http().hang_up();
            return std::string{};
          },
      .agent = [this](std::string_view act, std::int64_t node) { return agent_act(act, node); },
      .framework = [this](std::string_view act) { return framework_act(act); },
      .fail_over = [this] { return fail_over(); },
  };
}

std::string Cluster::agent_act(std::string_view act, std::int64_t node) {
  if (node < 1 || node > static_cast<std::int64_t>(options_.nodes)) return "no such node";
  Node& host = network_.nodes[static_cast<std::size_t>(node - 1)];
  const std::string id = host.agent_id;
  if (act == "unreachable") {
    master_->agent_unreachable(id, wall_now());
    launcher_->agent_unreachable(static_cast<unsigned>(node));
  } else if (act == "return") {
    master_->agent_reachable(id, wall_now());
    launcher_->agent_returned(static_cast<unsigned>(node));
  } else if (act == "remove") {
    master_->remove_agent(id, wall_now());
  } else if (act == "stop") {
    host.agent_stopped = true;
  } else if (act == "start") {
    if (!host.agent_stopped) return "the agent is not stopped";
    if (master_->phase() != MasterPhase::leading) return "there is no leading master";
    start_stopped_agent(host);
  } else {
    return "\"act\" must be unreachable, return, remove, stop or start";
  }
  return {};
}

void Cluster::start_stopped_agent(Node& node) {
  node.agent_stopped = false;
  if (master_->agents().contains(node.agent_id)) {
    master_->agent_returns(node.agent_id, wall_now());
    return;
  }
  node.agent_id = master_->next_agent_id();
  std::next(agents_.begin(), node.number - 1)->set_id(node.agent_id);
  master_->add_agent(mesos_agent(node), wall_now());
}

std::string Cluster::framework_act(std::string_view act) {
  if (act == "teardown") {
    master_->remove_framework(wall_now());
  } else if (act == "disconnect") {
    master_->disconnect_framework();
  } else if (act == "return") {
    master_->subscribe_framework(wall_now());
  } else {
    return "\"act\" must be teardown, disconnect or return";
  }
  return {};
}

std::string Cluster::fail_over() {
  if (!master_up_ || master_->phase() != MasterPhase::leading) return "there is no leading master";
  tasks_.spawn(take_over());
  return {};
}

asio::awaitable<void> Cluster::take_over() {
  asio::steady_timer wait{io_, kFarewell};
  co_await wait.async_wait(asio::use_awaitable);
  if (!master_up_) co_return;
  HttpServer& old = leading_http();
  const std::string old_address = master_->identity().address;
  old.close();
  master_up_ = false;
  second_leads_ = !second_leads_;
  ++following_;  // as in bring_master_back()
  // What its successor knows, which has never been at this address.
  master_->restart(wall_now());
  master_->move_to(standby_->identity().address);
  standby_->move_to(old_address);
  wait.expires_after(kNobodyLeads);
  co_await wait.async_wait(asio::use_awaitable);
  old.listen(listen_in(network_.master.get(), old_address, kMasterPort).release());
  master_up_ = true;
  co_await agents_follow();
}

// ---- Marathon ----------------------------------------------------------------------------------

void Cluster::start_marathon() {
  marathon_ =
      std::make_unique<Marathon>(std::random_device{}(), wall_now(), options_.marathon_options);
  marathon_server_ = std::make_unique<MarathonServer>(
      MarathonServer::Context{.executor = io_.get_executor(),
                              .marathon = *marathon_,
                              .net = network_.master.get(),
                              .addresses = {master_address(), standby_address()},
                              .framework_id = master_->framework_id(),
                              .credentials = options_.marathon_credentials,
                              .stand_ins = options_.stand_ins,
                              .follow_orders = [this] { launcher_->follow_orders(); },
                              .register_url =
                                  [this](const std::string& url) {
                                    if (options_.has_webui_url) master_->set_webui_url(url);
                                    publish();
                                  }});
  marathon_server_->start();
}

std::string Cluster::marathon_command(const std::string& action, const std::string& value) {
  if (action == "failover") {
    marathon_server_->fail_over();
    return "failing over to the standby Marathon; Marathon health check results are reset";
  }
  if (action == "refuse") {
    marathon_server_->refuse(value);
    return "Marathon state: " + marathon_server_->state();
  }
  if (action == "start") {
    marathon_server_->recover();
    return "Marathon is running normally";
  }
  const double seconds = action == "away" ? std::strtod(value.c_str(), nullptr) : kRestartSeconds;
  marathon_server_->stop_for(seconds);
  return "stopped Marathon; it will restart without its health check results";
}

}  // namespace muster::dev
