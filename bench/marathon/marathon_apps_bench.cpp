// Measures the CPU time to load all apps of a synthetic Marathon, to update one app, and to process
// a burst of events. Prints one JSON object.
// Usage: marathon_apps_bench [apps]
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <string>

#include "marathon/core/health_tracker.hpp"
#include "marathon/core/hints.hpp"
#include "marathon/core/refresh_queue.hpp"

namespace {

using namespace muster;
using namespace muster::marathon;

constexpr int kTasksPerApp = 4;
constexpr int kEvents = 100'000;

std::string task(std::size_t app, int index, bool alive) {
  const std::string id = "group_app-" + std::to_string(app) +
                         ".instance-cf3b8851-4ef5-11e9-83b0-1ad9242b62b" + std::to_string(index) +
                         "._app.1";
  const std::string result =
      alive
          ? R"({"alive":true,"consecutiveFailures":0,"firstSuccess":"2019-03-18T19:20:52.376Z","lastSuccess":"2019-03-18T19:25:52.376Z",)"
          : R"({"alive":false,"consecutiveFailures":2,"firstSuccess":"2019-03-18T19:20:52.376Z","lastFailure":"2019-03-18T19:26:52.376Z","lastFailureCause":"ConnectionAttemptFailedException","lastSuccess":"2019-03-18T19:25:52.376Z",)";
  return R"({"appId":"/group/app-)" + std::to_string(app) + R"(","healthCheckResults":[)" + result +
         R"("instanceId":"instance [)" + id + R"(]"}],"host":"10.0.1.162","id":")" + id +
         R"(","ipAddresses":[{"ipAddress":"10.0.1.162","protocol":"IPv4"}],"ports":[15457],"servicePorts":[],"slaveId":"28b00233-9022-4f32-a250-02bd9c669185-S1","state":"TASK_RUNNING","stagedAt":"2019-03-18T19:19:30.217Z","startedAt":"2019-03-18T19:20:37.127Z","version":"2019-03-18T19:19:29.410Z","localVolumes":[],"region":"aws/eu-central-1","zone":"aws/eu-central-1a"})";
}

std::string app_text(std::size_t app, bool alive) {
  std::string tasks;
  for (int i = 0; i < kTasksPerApp; ++i) tasks += (i > 0 ? "," : "") + task(app, i, alive);
  return R"({"id":"/group/app-)" + std::to_string(app) +
         R"(","backoffFactor":1.15,"backoffSeconds":1,"cmd":"exec ./server --port $PORT0","container":{"type":"DOCKER","docker":{"forcePullImage":false,"image":"registry.example.com/group/app:1.2.3","parameters":[],"privileged":false},"volumes":[],"portMappings":[{"containerPort":8080,"hostPort":0,"labels":{"VIP_0":"/group/app:80"},"protocol":"tcp","servicePort":10000}]},"cpus":0.5,"disk":0,"env":{"DATABASE_URL":"postgresql://db.example.com/app","LOG_LEVEL":"info","REGION":"eu"},"executor":"","instances":4,"labels":{"HAPROXY_GROUP":"external","HAPROXY_0_VHOST":"app.example.com","team":"shop"},"maxLaunchDelaySeconds":300,"mem":1024,"gpus":0,"healthChecks":[{"gracePeriodSeconds":300,"intervalSeconds":10,"maxConsecutiveFailures":3,"path":"/health","portIndex":0,"protocol":"HTTP","ipProtocol":"IPv4","timeoutSeconds":20,"delaySeconds":15}],"networks":[{"mode":"container/bridge"}],"requirePorts":false,"upgradeStrategy":{"maximumOverCapacity":1,"minimumHealthCapacity":1},"version":"2019-03-18T19:19:29.410Z","versionInfo":{"lastScalingAt":"2019-03-18T19:19:29.410Z","lastConfigChangeAt":"2019-03-18T19:19:29.410Z"},"killSelection":"YOUNGEST_FIRST","unreachableStrategy":{"inactiveAfterSeconds":0,"expungeAfterSeconds":0},"tasksStaged":0,"tasksRunning":4,"tasksHealthy":4,"tasksUnhealthy":0,"deployments":[],"tasks":[)" +
         tasks + "]}";
}

double cpu_seconds() {
  return static_cast<double>(std::clock()) / static_cast<double>(CLOCKS_PER_SEC);
}

/// Returns the CPU time to decode kEvents events and queue their apps for a refresh.
double burst_cpu_seconds(std::size_t apps) {
  std::string stream;
  for (int i = 0; i < kEvents; ++i) {
    stream +=
        "event: status_update_event\r\ndata: "
        R"({"slaveId":"28b00233-9022-4f32-a250-02bd9c669185-S1","taskId":"group_app.instance-cf3b8851-4ef5-11e9-83b0-1ad9242b62b0._app.1","taskStatus":"TASK_RUNNING","message":"","appId":"/group/app-)" +
        std::to_string(static_cast<std::size_t>(i) % apps) +
        R"(","host":"10.0.1.162","ipAddresses":[],"ports":[15457],"version":"2019-03-18T19:19:29.410Z","eventType":"status_update_event","timestamp":"2019-03-18T19:20:37.127Z"})"
        "\r\n\r\n";
  }
  const double before = cpu_seconds();
  RefreshQueue queue;
  SseDecoder decoder;
  decoder.feed(stream);
  while (const auto event = decoder.next()) {
    for (const std::string& app : parse_hint(*event).apps) queue.add(app, TimePoint{});
  }
  return cpu_seconds() - before;
}

}  // namespace

int main(int argc, char** argv) {
  const std::size_t apps = argc > 1 ? std::strtoul(argv[1], nullptr, 10) : 1000;
  std::string all = "{\"apps\":[";
  for (std::size_t i = 0; i < apps; ++i) all += (i > 0 ? "," : "") + app_text(i, true);
  all += "]}";
  const std::string changed_app = "{\"app\":" + app_text(0, false) + "}";

  HealthTracker tracker{FrameworkId{"28b00233-9022-4f32-a250-02bd9c669185-0001"}, {}};
  double before = cpu_seconds();
  auto read = parse_apps(all);
  if (!read || !read->problems.empty()) {
    std::fprintf(stderr, "the synthetic apps were rejected\n");
    return 1;
  }
  const double parse = cpu_seconds() - before;
  const std::size_t task_count = tracker.apply_all(std::move(read->list), true).tasks.size();
  const double total = cpu_seconds() - before;

  constexpr int kUpdates = 1000;
  before = cpu_seconds();
  for (int i = 0; i < kUpdates; ++i) {
    auto again = parse_app(changed_app);
    static_cast<void>(tracker.apply(std::move(again->list.front())));
  }
  const double per_update = (cpu_seconds() - before) / kUpdates;
  std::printf(
      R"({"apps":%zu,"octets":%zu,"tasks":%zu,"parse_cpu_s":%.5f,"cpu_s":%.5f,"one_app_us":%.1f,"burst_cpu_s":%.4f})"
      "\n",
      apps, all.size(), task_count, parse, total, per_update * 1e6, burst_cpu_seconds(apps));
  return 0;
}
