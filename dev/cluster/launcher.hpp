#pragma once

#include <chrono>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/steady_timer.hpp>

#include "base/io/task_group.hpp"
#include "base/rng.hpp"
#include "base/time.hpp"
#include "dev/apps/app.hpp"
#include "dev/apps/task_plan.hpp"
#include "dev/cluster/cni.hpp"
#include "dev/cluster/health.hpp"
#include "dev/cluster/node.hpp"
#include "dev/cluster/reaper.hpp"
#include "dev/marathon/marathon_state.hpp"
#include "dev/mesos/master_state.hpp"

namespace muster::dev {

/// Does the work of the Mesos agents' executors: starts and stops processes as Marathon orders, and
/// reports their status to the master and to Marathon.
/// On the executor's thread only. stop(), then join(), then destroy.
class Launcher {
 public:
  struct Context {
    boost::asio::any_io_executor executor;
    Master& master;
    Marathon& marathon;
    std::vector<Node>& nodes;
    Reaper& reaper;
    const Cni& cni;
    int master_net;                           // network namespace of masters and Marathon
    std::function<void()> publish;            // the master or Marathon has new events
    std::function<void(std::string)> report;  // a line for the person at the terminal
    std::string path;                         // PATH of tasks
    std::uint64_t seed;
    bool slow_acknowledgements;  // see ClusterOptions
  };

  /// One line of `muster-dev ps`.
  struct Row {
    std::string app;
    unsigned instance = 0;
    std::string state;    // "RUNNING", "waiting"
    std::string health;   // "healthy", "unhealthy", "unknown", "-" without a check
    unsigned node = 0;    // 0: on none
    std::string address;  // where clients reach it, "10.66.0.1:31000 31001"
    std::string task_id;
    std::string note;
    int pid = 0;
  };

  explicit Launcher(Context context);
  void start(std::vector<App> apps);
  /// Carries out Marathon's new orders to launch and to kill.
  void follow_orders();
  std::vector<Row> rows() const;
  /// Every instance runs, and is healthy where somebody checks. `why` says what is missing.
  bool all_running(std::string& why) const;

  /// Without `signal`: ends the task as Marathon does (TASK_KILLING, SIGTERM, grace, SIGKILL) and
  /// starts another at once. With: sends it, and what happens is the task's own failure.
  /// Returns what was done, or nothing if no such task runs.
  std::optional<std::string> kill(const std::string& task_id, std::optional<int> signal);
  std::optional<std::string> kill(const std::string& app_id, unsigned instance,
                                  std::optional<int> signal);
  /// Mesos lost the agent on this node. Its tasks keep running, and no new task is placed there.
  void agent_unreachable(unsigned node);
  void agent_returned(unsigned node);
  /// Cancels the app's deployment, if it has one. Returns false if there is no such app.
  bool scale(const std::string& app_id, unsigned instances);
  /// The same, and then the app is no more.
  bool remove(const std::string& app_id);
  /// Path of what an instance's tasks print: by task id, app (its first instance) or "/app#2".
  std::optional<std::string> log_of(const std::string& task_or_app) const;

  void stop();
  boost::asio::awaitable<void> join();

 private:
  struct Task {
    std::string id;
    Placement at;
    std::string sandbox;
    std::string container_id;
    std::vector<std::string> environment;
    UniqueFd container;       // its own network namespace, if any
    std::string resolv_conf;  // from the CNI results; empty: the node's
    UniqueFd mounts;          // its own mount namespace, if it has a resolv_conf
    int pid = 0;
    MesosState state = MesosState::staging;
    std::map<std::size_t, bool> results;  // of the Mesos health checks, by index in App::checks
    std::optional<bool> healthy;          // by all of these checks
    TimePoint started;
  };
  /// Runs the successive tasks of one instance, and gives the instance its number in `ps`.
  struct Slot {
    Slot(unsigned number, const boost::asio::any_io_executor& executor)
        : index{number}, wake{executor} {}
    TaskRef ref() const { return {app->id, instance_id, task ? task->id : std::string{}}; }

    unsigned index;
    std::string instance_id;         // empty while the slot is free
    std::shared_ptr<const App> app;  // the instance's own version
    bool kill = false;
    bool unhealthy_kill = false;
    std::optional<int> exit_status;
    std::optional<Task> task;
    std::string log;  // path of what its tasks print
    std::string note;
    boost::asio::steady_timer wake;
  };

  /// Gives the instance the app's first free slot.
  void occupy_slot(const Instance& instance);
  /// Returns null if the slot's instance needs no launch.
  const Instance* scheduled_instance(const Slot& slot) const;
  boost::asio::awaitable<void> live(Slot& slot);
  boost::asio::awaitable<bool> launch(Slot& slot, const Instance& instance);
  boost::asio::awaitable<void> until_over(Slot& slot);
  boost::asio::awaitable<void> check_health(Slot& slot, std::string task_id, std::size_t index);
  boost::asio::awaitable<bool> probe(Slot& slot, AppHealthCheck check);
  boost::asio::awaitable<bool> probe_command(Slot& slot, AppHealthCheck check);
  boost::asio::awaitable<bool> pause(Slot& slot, double seconds, std::string task_id);
  boost::asio::awaitable<void> rest(Slot& slot, double seconds);
  std::optional<Placement> place(const Instance& instance);
  /// Has muster-cni give a task its address, if its app's network is muster's. What is wrong;
  /// empty: nothing.
  std::string attach(const App& app, Task& task);
  void detach(const App& app, const Task& task);
  static Cni::Container container_of(const App& app, const Task& task);
  void prepare(Slot& slot, const Instance& instance, Task made);
  void release(const App& app, Task& task);
  /// Releases the resources of a task that has exited, and reports its end.
  void finish(Slot& slot);
  /// `status.healthy` is the result of App::checks[check].
  void update(Slot& slot, MesosState state, MesosStatus status = {}, std::size_t check = 0);
  std::optional<std::string> kill(Slot& slot, std::optional<int> signal);
  Slot* find(const std::string& task_id);
  Slot* find_slot(const TaskRef& ref);
  std::vector<Slot*> tasks_on(unsigned node);
  /// Publishes a command's change, which takes effect before the command returns.
  void apply_change();
  std::optional<bool> healthy(const Slot& slot) const;
  Node& node_of(const Task& task) { return context_.nodes[task.at.node - 1]; }
  std::string outside(const Task& task) const;  // its sandbox, as this process sees it
  int net_of(const Task& task);
  Entry entry_of(const Task& task);
  std::string label(const Slot& slot) const;

  Context context_;
  Rng rng_;
  /// By app ID. Slots are reused but never erased, because coroutines refer to them.
  std::map<std::string, std::list<Slot>> slots_;
  std::vector<std::string> file_order_;  // `ps` lists the initial apps first, in this order
  /// For each node whose agent is unreachable, the ends of tasks that it reports when it returns.
  std::map<unsigned, std::vector<std::pair<TaskRef, MesosStatus>>> outages_;
  TaskGroup tasks_;
};

/// Nanoseconds since 1970, now.
WallTime wall_now();

inline Clock::duration in_clock(double seconds) {
  return std::chrono::duration_cast<Clock::duration>(std::chrono::duration<double>{seconds});
}

}  // namespace muster::dev
