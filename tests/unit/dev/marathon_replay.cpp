#include "tests/unit/dev/marathon_replay.hpp"

#include <algorithm>
#include <cmath>
#include <cstdio>
#include <deque>
#include <functional>
#include <map>
#include <set>
#include <stdexcept>

#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>

#include "dev/apps/task_group.hpp"
#include "dev/marathon/marathon_api.hpp"

namespace muster::testing {

namespace json = boost::json;
using namespace muster::dev;

namespace {

constexpr double kStepSeconds = 0.05;        // as MarathonServer polls
constexpr double kSetupSeconds = 45;         // before the recording begins
constexpr double kExitSeconds = 0.1;         // of a kill whose duration the recording does not show
constexpr double kTruthDelaySeconds = 0.15;  // the recorder polled the tasks
// The recording machine was busy, so a check's result could be this late.
constexpr double kMaxProbeSeconds = 2;
constexpr std::string_view kAppList = "/v2/apps?embed=apps.tasks&embed=apps.readiness";

const json::value& first_body(const History& history, std::string_view url) {
  for (const json::value& line : history) {
    if (text_of(line, "kind") == "marathon_body" && text_of(line, "url") == url &&
        line.at("status") == 200) {
      return line.at("body");
    }
  }
  throw std::runtime_error{"the history has no response to " + std::string{url}};
}

MarathonOptions options_of(const History& history) {
  const json::value& config = first_body(history, "/v2/info").at("marathon_config");
  return {.task_killing = std::ranges::count(config.at("features").as_array(), "task_killing") > 0,
          .reconciliation_seconds = config.at("reconciliation_interval").to_number<double>() / 1e3};
}

/// Returns a start time with which the emulator reconciles when the real Marathon did.
double start_time(const History& history) {
  int reports = 0;
  for (const json::value& line : history) {
    if (is_marathon_event(line) && text_of(line.at("data"), "taskStatus") == "TASK_UNREACHABLE" &&
        ++reports == 2) {
      return time_of(line) - 2 * kSetupSeconds;
    }
  }
  return -kSetupSeconds;
}

/// What Mesos did with a task, apart from killing it.
struct TaskInput {
  double time;
  MesosState state;  // `staging` is an offer
  std::optional<bool> healthy = {};
};

std::map<std::string, std::deque<TaskInput>> task_inputs(const History& history) {
  std::map<std::string, std::deque<TaskInput>> inputs;
  for (const json::value& line : history) {
    if (text_of(line, "kind") != "mesos_event") continue;
    const json::value& event = line.at("data");
    const std::string type = text_of(event, "type");
    if (type != "TASK_ADDED" && type != "TASK_UPDATED") continue;
    const json::value& status =
        event.at_pointer(type == "TASK_ADDED" ? "/task_added/task" : "/task_updated/status");
    const json::value* healthy = status.as_object().if_contains("healthy");
    for (const MesosState state : {MesosState::staging, MesosState::starting, MesosState::running,
                                   MesosState::failed, MesosState::unreachable}) {
      if (to_string(state) != text_of(status, "state")) continue;
      inputs[text_of(status.at("task_id"), "value")].push_back(
          {time_of(line), state, healthy ? std::optional{healthy->as_bool()} : std::nullopt});
    }
  }
  return inputs;
}

/// Returns how long each task took to exit. Marathon repeats an instance's condition when it
/// decides to stop it.
std::map<std::string, double> exit_durations(const History& history) {
  std::map<std::string, double> durations;
  std::map<std::string, double> decisions;  // by instance ID
  std::set<std::string> starting;
  for (const json::value& line : history) {
    if (!is_marathon_event(line)) continue;
    const json::value& event = line.at("data");
    const std::string condition = text_of(event, "condition");
    const std::string instance = text_of(event, "instanceId");
    if (condition == "Starting") starting.insert(instance);
    if (condition == "Running" && starting.erase(instance) == 0)
      decisions[instance] = time_of(line);
    if (condition == "Killing") decisions.try_emplace(instance, time_of(line));
    if (text_of(event, "taskStatus") != "TASK_KILLED") continue;
    const std::string task = text_of(event, "taskId");
    if (const auto decision = decisions.find(instance_of(task)); decision != decisions.end()) {
      durations[task] = time_of(line) - decision->second;
    }
  }
  return durations;
}

class Replay {
 public:
  Replay(const History& recording, InitialOrder order)
      : recording_{recording},
        order_{order},
        now_{start_time(recording)},
        marathon_{17, wall_time(), options_of(recording)},
        inputs_{task_inputs(recording)},
        exit_durations_{exit_durations(recording)} {}

  History run() {
    plan_initial_apps();
    for (const json::value& line : recording_) plan(line);
    for (; now_ < time_of(recording_.back()); now_ += kStepSeconds) step();
    record_apps();
    return std::move(output_);
  }

 private:
  struct Task {
    TaskRef ref;
    bool is_killed = false;
    bool has_ended = false;
  };

  WallTime wall_time() const {
    return wall_duration(recording_.front().at("started").to_number<double>()) +
           wall_duration(now_);
  }

  void at(double time, std::function<void()> work) { timers_.emplace(time, std::move(work)); }

  void step() {
    marathon_.advance(wall_time());
    while (!timers_.empty() && timers_.begin()->first <= now_) {
      timers_.extract(timers_.begin()).mapped()();
      collect();
    }
    for (auto& [task_id, queue] : inputs_) {
      while (!queue.empty() && queue.front().time <= now_ && apply(task_id, queue.front())) {
        queue.pop_front();
      }
    }
    start_probes();
    collect();
  }

  // ---- the state before the recording ----------------------------------------------------------

  void plan_initial_apps() {
    for (const json::value& app : first_body(recording_, kAppList).at("apps").as_array()) {
      std::vector<std::string> tasks;
      for (const json::value& task : app.at("tasks").as_array()) {
        tasks.push_back(text_of(task, "id"));
      }
      const json::value& result = app.at_pointer("/tasks/0/healthCheckResults/0");
      const double interval = app.at_pointer("/healthChecks/0/intervalSeconds").to_number<double>();
      // The app's first deployment determines when its checks run.
      const double created = recorded_time(text_of(result, "lastSuccess")) - 10 * interval;
      plan_creation(created, "/v2/apps", app, tasks);
    }
    if (!text_of(recording_.front(), "name").starts_with("pod")) return;
    for (const json::value& pod : first_body(recording_, "/v2/pods/::status").as_array()) {
      std::vector<std::string> tasks;
      for (const json::value& instance : pod.at("instances").as_array()) {
        tasks.push_back(text_of(instance.at("containers").at(0), "containerId"));
      }
      plan_creation(-kSetupSeconds / 2, "/v2/pods", pod.at("spec"), tasks);
    }
  }

  void plan_creation(double time, const std::string& url, const json::value& definition,
                     const std::vector<std::string>& tasks) {
    at(time, [this, url, &definition, tasks] {
      for (const std::string& task : tasks) unassigned_.push_back(instance_of(task));
      if (order_ == InitialOrder::reversed) std::ranges::reverse(unassigned_);
      const ApiResponse response = send("POST", url, json::serialize(definition));
      if (response.status != 201) throw std::runtime_error{response.body};
      marathon_.store(wall_time());
    });
    for (const std::string& task : tasks) {
      const bool has_mesos_check =
          url == "/v2/pods" || json::serialize(definition).contains("MESOS_HTTP");
      inputs_[task].push_front(
          {time + 1, MesosState::running, has_mesos_check ? std::optional{true} : std::nullopt});
      inputs_[task].push_front({time + 1, MesosState::staging});
    }
  }

  /// Converts one of Marathon's timestamps, from the day of the recording, to the history's time.
  double recorded_time(const std::string& timestamp) const {
    const double seconds = std::stod(timestamp.substr(11, 2)) * 3600 +
                           std::stod(timestamp.substr(14, 2)) * 60 +
                           std::stod(timestamp.substr(17));
    return seconds - std::fmod(recording_.front().at("started").to_number<double>(), 86400);
  }

  // ---- requests --------------------------------------------------------------------------------

  void plan(const json::value& line) {
    const std::string kind = text_of(line, "kind");
    const double time = time_of(line);
    if (kind == "action" || kind == "fault") at(time - kStepSeconds, [this] { record_apps(); });
    if (kind == "action" && text_of(line, "url") == "/v2/leader") {
      at(time, [this, &line] { act(line); });
      at(next_event("deployment_info", time), [this] { marathon_.elect(wall_time()); });
    } else if (is_task_kill(line)) {
      const std::string url = text_of(line, "url");
      at(time, [this, task = url.substr(url.rfind('/') + 1)] { kill(tasks_.at(task)); });
    } else if (kind == "action") {
      // The real Marathon needed up to 2 s to act on a request.
      const bool deploys = line.at("status") == 200 || line.at("status") == 201;
      at(next_event(deploys ? "deployment_info" : "deployment_failed", time),
         [this, &line] { act(line); });
    } else if (is_marathon_event(line)) {
      const std::string instance = text_of(line.at("data"), "instanceId");
      if (text_of(line.at("data"), "condition") == "Scheduled" &&
          scheduled_.insert(instance).second) {
        future_instances_.push_back(instance);
      }
      if (text_of(line.at("data"), "taskStatus") == "TASK_RUNNING") {
        running_times_.try_emplace(text_of(line.at("data"), "taskId"), time);
      }
      if (text_of(line, "event").contains("health")) {
        result_times_[instance.empty() ? text_of(line.at("data"), "taskId") : instance].insert(
            time);
      }
    } else if (kind == "truth") {
      truth_[text_of(line, "task")][time] = &line;
    }
  }

  double next_event(std::string_view type, double after) const {
    const auto found = std::ranges::find_if(recording_, [&](const json::value& line) {
      return time_of(line) >= after && text_of(line, "event") == type;
    });
    return found == recording_.end() ? after : time_of(*found);
  }

  ApiResponse send(const std::string& method, const std::string& url, std::string body = {}) {
    return marathon_response({.method = method,
                              .target = url,
                              .content_type = {},
                              .accept = {},
                              .body = std::move(body)},
                             marathon_, {}, wall_time());
  }

  void act(const json::value& action) {
    std::string url = text_of(action, "url");
    for (const auto& [recorded, emulated] : deployments_) replace_all(url, recorded, emulated);
    const ApiResponse response =
        send(text_of(action, "method"), url, json::serialize(action.at("request")));
    for (const auto& [name, value] : response.headers) {
      const std::string recorded = text_of(action, "deployment");
      if (name == "Marathon-Deployment-Id" && !recorded.empty()) deployments_[recorded] = value;
    }
    output_.push_back({{"t", now_},
                       {"kind", "action"},
                       {"method", action.at("method")},
                       {"status", response.status}});
  }

  void record_apps() {
    if (!marathon_.has_leader()) return;
    const std::string body = with_recorded_ids(send("GET", std::string{kAppList}).body);
    output_.push_back({{"t", now_},
                       {"kind", "marathon_body"},
                       {"url", kAppList},
                       {"status", 200},
                       {"body", json::parse(body)}});
  }

  // ---- Mesos -----------------------------------------------------------------------------------

  /// Returns false if the input has to wait for the emulator.
  bool apply(const std::string& task_id, const TaskInput& input) {
    if (input.state == MesosState::staging) return offer(task_id);
    const auto task = tasks_.find(task_id);
    if (task == tasks_.end()) return false;
    report(task->second, input.state, input.healthy);
    return true;
  }

  bool offer(const std::string& task_id) {
    for (const auto& [app_id, record] : marathon_.apps()) {
      for (const Instance& instance : record.instances) {
        const std::string next = first_task_id(
            instance.app(), dev::task_id(app_id, instance.uuid, instance.incarnation + 1), 0, "");
        if (!instance.is_scheduled() || with_recorded_ids(next) != task_id) continue;
        if (instance.launch_after > wall_time()) {
          output_.push_back({{"t", now_}, {"kind", "early_launch"}, {"task", task_id}});
        }
        Task& task = tasks_[task_id] = {.ref = {app_id, instance.id, next}};
        marathon_.launch(task.ref, "agent", {.host_ports = *take_ports(instance.app(), ports_)},
                         wall_time());
        return true;
      }
    }
    return false;
  }

  void report(Task& task, MesosState state, std::optional<bool> healthy = {}) {
    if (task.has_ended) return;
    task.has_ended = is_terminal(state);
    marathon_.update(task.ref,
                     {.state = state,
                      .time = wall_time(),
                      .reason = healthy ? StatusReason::health_check_updated : StatusReason::none,
                      .healthy = healthy});
  }

  void kill(Task& task) {
    if (std::exchange(task.is_killed, true)) return;
    if (marathon_.options().task_killing)
      at(now_, [this, &task] { report(task, MesosState::killing); });
    const auto recorded = exit_durations_.find(with_recorded_ids(task.ref.task_id));
    at(now_ + (recorded == exit_durations_.end() ? kExitSeconds : recorded->second),
       [this, &task] { report(task, MesosState::killed); });
  }

  // ---- checks ----------------------------------------------------------------------------------

  /// Returns the task's status for the path `health` or `ready`, or 0 if it does not listen.
  unsigned response_of(const TaskRef& task, std::string_view path) {
    const auto& changes = truth_[with_recorded_ids(task.task_id)];
    const auto next = changes.upper_bound(now_ + kTruthDelaySeconds);
    if (next == changes.begin()) return now_ < 1 ? 200 : 0;  // the first tasks are healthy
    const json::value& truth = *std::prev(next)->second;
    return truth.at("listening").as_bool() ? truth.at(path).to_number<unsigned>() : 0;
  }

  void start_probes() {
    for (const CheckJob& job : marathon_.due_checks(wall_time())) {
      const std::set<double>& results = result_times_[with_recorded_ids(job.task.instance_id)];
      const auto next = results.lower_bound(now_);
      const double end = next != results.end() && *next < now_ + kMaxProbeSeconds ? *next : now_;
      // The real Marathon learned of a running task up to a second after Mesos did.
      const auto running = running_times_.find(with_recorded_ids(job.task.task_id));
      if (running != running_times_.end() && end < running->second) continue;
      at(end, [this, job] {
        const bool passed = response_of(job.task, "health") == 200;
        marathon_.record_result(job, passed ? std::nullopt : std::optional<std::string>{"failed"},
                                wall_time());
      });
    }
    for (const CheckJob& job : marathon_.due_readiness_checks(wall_time())) {
      marathon_.readiness_result(job, response_of(job.task, "ready"), wall_time());
    }
  }

  // ---- output ----------------------------------------------------------------------------------

  std::string with_recorded_ids(std::string text) const {
    for (const auto& [emulated, recorded] : instances_) replace_all(text, emulated, recorded);
    return text;
  }

  void collect() {
    for (const Order& order : marathon_.take_orders()) {
      if (order.kind != Order::Kind::launch) {
        const auto task = tasks_.find(with_recorded_ids(order.task.task_id));
        if (task != tasks_.end()) kill(task->second);
      } else if (!instances_.contains(order.task.instance_id)) {
        std::deque<std::string>& names = now_ < 0 ? unassigned_ : future_instances_;
        if (names.empty()) continue;  // a surplus instance keeps the emulator's ID
        instances_[order.task.instance_id] = names.front();
        names.pop_front();
      }
    }
    for (const std::string& event : marathon_.take_events()) {
      if (now_ < 0) continue;
      const json::value data = json::parse(with_recorded_ids(event.substr(event.find('{'))));
      output_.push_back({{"t", now_},
                         {"kind", "marathon_event"},
                         {"event", data.at("eventType")},
                         {"data", data}});
    }
  }

  const History& recording_;
  InitialOrder order_;
  double now_;
  Marathon marathon_;
  PortPool ports_;
  std::multimap<double, std::function<void()>> timers_;
  History output_;

  // By recorded task ID.
  std::map<std::string, std::deque<TaskInput>> inputs_;
  std::map<std::string, double> exit_durations_;
  std::map<std::string, double> running_times_;
  std::map<std::string, std::map<double, const json::value*>> truth_;
  std::map<std::string, Task> tasks_;
  std::map<std::string, std::set<double>> result_times_;  // by recorded instance ID

  // The emulator's instances take the recorded IDs in the order of their creation.
  std::deque<std::string> unassigned_;  // of the instances that exist when the recording begins
  std::deque<std::string> future_instances_;
  std::set<std::string> scheduled_;
  std::map<std::string, std::string> instances_;    // recorded IDs by emulated ID
  std::map<std::string, std::string> deployments_;  // emulated IDs by recorded ID
};

}  // namespace

std::string text_of(const json::value& object, std::string_view key) {
  const json::value* member = object.is_object() ? object.get_object().if_contains(key) : nullptr;
  return member != nullptr && member->is_string() ? std::string{member->get_string()} : "";
}

double time_of(const json::value& line) {
  return line.at("t").to_number<double>();
}

bool is_marathon_event(const json::value& line) {
  const std::string kind = text_of(line, "kind");
  return kind == "marathon_event" || kind == "marathon_other_event";
}

bool is_task_kill(const json::value& line) {
  return text_of(line, "method") == "DELETE" && text_of(line, "url").contains("/tasks/");
}

bool is_app_list(const json::value& line) {
  return text_of(line, "kind") == "marathon_body" && text_of(line, "url") == kAppList &&
         line.at("status") == 200;
}

std::string instance_of(const std::string& id) {
  return id.substr(0, id.find('.', id.find(".instance-") + 1));
}

History replay_on_emulator(const History& recording, InitialOrder order) {
  return Replay{recording, order}.run();
}

}  // namespace muster::testing
