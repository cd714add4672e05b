#pragma once

#include <chrono>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/thread_pool.hpp>
#include <doctest/doctest.h>
#include <prometheus/registry.h>
#include <prometheus/text_serializer.h>

#include "base/io/task_group.hpp"
#include "marathon/io/client.hpp"
#include "marathon_server.hpp"

namespace muster::marathon::testing {

enum class CheckOutcome { none, passed, failed };

/// Returns the JSON of an app `/name` with one task `name` that has an HTTP check. `leader` shifts
/// the result's timestamp, which distinguishes the results of successive leaders.
inline std::string app_text(const std::string& name, CheckOutcome outcome, int staged = 10,
                            int leader = 1) {
  const auto at = [](int second) {
    return "\"2019-01-01T00:0" + std::to_string(second / 60) + ":" +
           std::to_string(100 + second % 60).substr(1) + ".000Z\"";
  };
  const std::string when = at(100 + leader);
  std::string result;
  if (outcome == CheckOutcome::passed) {
    result = R"({"alive":true,"firstSuccess":)" + when + R"(,"lastSuccess":)" + when + "}";
  } else if (outcome == CheckOutcome::failed) {
    result = R"({"alive":false,"lastFailure":)" + when + R"(,"lastFailureCause":"refused"})";
  }
  return R"({"id":"/)" + name +
         R"(","healthChecks":[{"protocol":"HTTP"}],"portDefinitions":[{"port":10000}],"tasks":[{"id":")" +
         name + R"(","state":"TASK_RUNNING","stagedAt":)" + at(staged) +
         R"(,"healthCheckResults":[)" + result + "]}]}";
}

/// A Client and its fake servers on one io_context, with the state that its updates produce.
class ClientFixture {
 public:
  explicit ClientFixture(std::size_t count = 1) {
    for (std::size_t i = 0; i < count; ++i) {
      servers.push_back(std::make_unique<MarathonServer>(context));
    }
    options.backoff_min = Duration{2};
    options.backoff_max = Duration{20};
    options.denied_min = Duration{100};
    options.denied_max = Duration{200};
    options.poll_interval = Duration{5};
  }
  ~ClientFixture() {
    bool joined = false;
    boost::asio::co_spawn(context, stop_all(), [&](std::exception_ptr failure) {
      joined = true;
      CHECK_FALSE(failure);
    });
    CHECK(until([&] { return joined; }));
    workers.join();
  }

  /// Starts the client. Uses all servers unless the test has set `options.urls`.
  void start(bool active = true) {
    if (options.urls.empty()) {
      for (const auto& each : servers) options.urls.push_back(*http::Url::parse(each->url()));
    }
    client = std::make_unique<Client>(
        context.get_executor(), workers, options, registry,
        [this](const MarathonUpdate& update) { apply(update); },
        Client::Cluster{.known_results =
                            [this](const FrameworkId& framework) {
                              queried_frameworks.push_back(framework.str());
                              return known;
                            },
                        .find_framework =
                            [this](const std::vector<TaskId>& tasks) {
                              return tasks.empty() ? FrameworkId{} : framework_in_mesos;
                            },
                        .has_task = [this](const TaskKey&) { return mesos_has_tasks; },
                        .has_results = [this](const FrameworkId&) { return !results.empty(); },
                        .is_master_local = [] { return true; }});
    client->set_active(active);
    group.spawn(client->run());
  }

  MarathonServer& server(std::size_t index = 0) { return *servers[index]; }
  const Client::Server& status(std::size_t index = 0) const {
    return client->status().servers[index];
  }

  template <class Done>
  bool until(Done done) {
    const auto limit = std::chrono::steady_clock::now() + std::chrono::seconds{20};
    while (!done()) {
      if (std::chrono::steady_clock::now() > limit) return false;
      context.run_one_for(std::chrono::milliseconds{5});
    }
    return true;
  }
  void run_for(Duration time) {
    const auto end = std::chrono::steady_clock::now() + time;
    while (std::chrono::steady_clock::now() < end) {
      context.run_one_for(std::chrono::milliseconds{5});
    }
  }
  /// Runs until health_summary() equals `wanted`, a list of `task=health`.
  bool wait_for_health(const std::string& wanted) {
    const bool reached = until([&] { return health_summary() == wanted; });
    CHECK(health_summary() == wanted);
    return reached;
  }
  std::string health_summary() const {
    std::string out;
    for (const auto& [key, task] : results) {
      out += (out.empty() ? "" : " ") + key.task.str() + "=" + std::string{to_string(task.health)};
    }
    return out;
  }
  bool has_metric(const std::string& line) const {
    return prometheus::TextSerializer{}.Serialize(registry.Collect()).contains(line + "\n");
  }

  boost::asio::io_context context;
  boost::asio::thread_pool workers{1};
  prometheus::Registry registry;
  ClientOptions options;
  std::vector<std::unique_ptr<MarathonServer>> servers;
  std::vector<CheckedTask> known;
  std::vector<std::string> queried_frameworks;
  std::map<TaskKey, CheckedTask> results;
  std::map<std::string, MarathonApp> apps;
  FrameworkId framework_in_mesos;
  bool mesos_has_tasks = true;
  MarathonConnection connection;
  std::size_t snapshots = 0;
  std::size_t updates = 0;
  std::unique_ptr<Client> client;
  TaskGroup group{context.get_executor()};

 private:
  void apply(const MarathonUpdate& update) {
    if (update.connection) {
      connection = *update.connection;
      return;
    }
    ++updates;
    if (update.snapshot) {
      ++snapshots;
      std::erase_if(results,
                    [&](const auto& entry) { return entry.first.framework == update.framework; });
    }
    for (const CheckedTask& task : update.tasks) results.insert_or_assign(task.key, task);
    for (const TaskKey& key : update.tasks_gone) results.erase(key);
    for (const MarathonApp& app : update.apps) apps.insert_or_assign(app.id, app);
    for (const std::string& id : update.apps_gone) apps.erase(id);
  }
  boost::asio::awaitable<void> stop_all() {
    group.stop();
    for (const auto& each : servers) each->stop();
    co_await group.join();
    for (const auto& each : servers) co_await each->join();
  }
};

}  // namespace muster::marathon::testing
