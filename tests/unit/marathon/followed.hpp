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

enum class Says { nothing, yes, no };

/// An app `/name` with one task `name` that has an HTTP check. `leader` tells results of one leader
/// from those of the next.
inline std::string app_text(const std::string& name, Says says, int staged = 10, int leader = 1) {
  const auto at = [](int second) {
    return "\"2019-01-01T00:0" + std::to_string(second / 60) + ":" +
           std::to_string(100 + second % 60).substr(1) + ".000Z\"";
  };
  const std::string when = at(100 + leader);
  std::string result;
  if (says == Says::yes) {
    result = R"({"alive":true,"firstSuccess":)" + when + R"(,"lastSuccess":)" + when + "}";
  } else if (says == Says::no) {
    result = R"({"alive":false,"lastFailure":)" + when + R"(,"lastFailureCause":"refused"})";
  }
  return R"({"id":"/)" + name +
         R"(","healthChecks":[{"protocol":"HTTP"}],"portDefinitions":[{"port":10000}],"tasks":[{"id":")" +
         name + R"(","state":"TASK_RUNNING","stagedAt":)" + at(staged) +
         R"(,"healthCheckResults":[)" + result + "]}]}";
}

/// A Client with its Marathons on one io_context, and what a consumer of its news has.
class Followed {
 public:
  explicit Followed(std::size_t count = 1) {
    for (std::size_t i = 0; i < count; ++i) {
      servers.push_back(std::make_unique<MarathonServer>(context));
    }
    options.backoff_min = Duration{2};
    options.backoff_max = Duration{20};
    options.denied_min = Duration{100};
    options.denied_max = Duration{200};
    options.poll_interval = Duration{5};
  }
  ~Followed() {
    bool joined = false;
    boost::asio::co_spawn(context, stop_all(), [&](std::exception_ptr failure) {
      joined = true;
      CHECK_FALSE(failure);
    });
    CHECK(until([&] { return joined; }));
    workers.join();
  }

  /// With all servers in the list, unless the test has put others there.
  void start(bool active = true) {
    if (options.urls.empty()) {
      for (const auto& each : servers) options.urls.push_back(*http::Url::parse(each->url()));
    }
    client = std::make_unique<Client>(
        context.get_executor(), workers, options, registry,
        [this](const MarathonUpdate& news) { hear(news); },
        [this](const FrameworkId& framework) {
          asked_for.push_back(framework.str());
          return known;
        },
        [this](const std::vector<TaskId>& tasks) {
          return tasks.empty() ? FrameworkId{} : framework_in_mesos;
        });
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
  /// Until the verdicts are these: `task=health` each.
  bool comes_to(const std::string& wanted) {
    const bool there = until([&] { return shown() == wanted; });
    CHECK(shown() == wanted);
    return there;
  }
  std::string shown() const {
    std::string out;
    for (const auto& [key, task] : verdicts) {
      out += (out.empty() ? "" : " ") + key.task.str() + "=" + std::string{to_string(task.health)};
    }
    return out;
  }
  bool counts(const std::string& line) const {
    return prometheus::TextSerializer{}.Serialize(registry.Collect()).find(line + "\n") !=
           std::string::npos;
  }

  boost::asio::io_context context;
  boost::asio::thread_pool workers{1};
  prometheus::Registry registry;
  ClientOptions options;
  std::vector<std::unique_ptr<MarathonServer>> servers;
  std::vector<CheckedTask> known;
  std::vector<std::string> asked_for;
  std::map<TaskKey, CheckedTask> verdicts;
  std::map<std::string, MarathonApp> apps;
  FrameworkId framework_in_mesos;
  MarathonConnection connection;
  std::size_t snapshots = 0;
  std::size_t news_heard = 0;
  std::unique_ptr<Client> client;
  TaskGroup group{context.get_executor()};

 private:
  void hear(const MarathonUpdate& news) {
    if (news.connection) {
      connection = *news.connection;
      return;
    }
    ++news_heard;
    if (news.snapshot) {
      ++snapshots;
      std::erase_if(verdicts,
                    [&](const auto& entry) { return entry.first.framework == news.framework; });
    }
    for (const CheckedTask& task : news.tasks) verdicts.insert_or_assign(task.key, task);
    for (const TaskKey& key : news.tasks_gone) verdicts.erase(key);
    for (const MarathonApp& app : news.apps) apps.insert_or_assign(app.id, app);
    for (const std::string& id : news.apps_gone) apps.erase(id);
  }
  boost::asio::awaitable<void> stop_all() {
    group.stop();
    for (const auto& each : servers) each->stop();
    co_await group.join();
    for (const auto& each : servers) co_await each->join();
  }
};

}  // namespace muster::marathon::testing
