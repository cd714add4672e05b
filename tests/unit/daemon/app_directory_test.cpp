#include "daemon/diagnosis/app_directory.hpp"

#include <algorithm>
#include <array>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "base/rng.hpp"
#include "base/task_identity.hpp"
#include "daemon/lb/listings.hpp"
#include "tests/support/seeds.hpp"
#include "tests/unit/cluster/samples.hpp"

namespace muster::daemon {
namespace {

/// Returns up to three words, joined by the separators of app names.
std::string random_app_text(Rng& rng) {
  const std::array<std::string, 6> words{"shop", "Shop", "api", "web-1", "web", "a"};
  std::string text = words.at(rng.below(words.size()));
  for (auto more = rng.below(3); more > 0; --more) {
    text += std::string_view{"_./"}.at(rng.below(3)) + words.at(rng.below(words.size()));
  }
  return text;
}

/// Returns a task of a Marathon app, of a pod or of another scheduler.
Task random_task(Rng& rng, int number) {
  const std::string uuid = "0a1b2c3d-0000-11ee-8000-00000000" + std::to_string(1000 + number);
  std::string prefix = random_app_text(rng);
  std::ranges::replace(prefix, '/', '_');
  const std::array<std::string, 6> ids{uuid,
                                       prefix + '-' + std::to_string(number),
                                       prefix + ".instance-" + uuid + "._app.1",
                                       prefix + ".instance-" + uuid + ".api.1",
                                       prefix + '.' + uuid,
                                       "task" + std::to_string(number)};
  Task task =
      testing::make_task(ids.at(rng.below(ids.size())), "a1", rng.below(2) == 0 ? "f1" : "f2");
  const std::array<decltype(VipLabel::host), 5> hosts{
      VipName{"web.marathon"}, VipName{"web.a.marathon"}, VipName{"api.other"},
      testing::ip("10.1.2.3"), testing::ip("fd00::1")};
  task.ports.front().vips = {{hosts.at(rng.below(hosts.size())), testing::port(80)}};
  task.name = random_app_text(rng);
  task.discovery_name = rng.below(2) == 0 ? "" : random_app_text(rng);
  return task;
}

/// A view with two frameworks, and its index.
struct IndexedView {
  IndexedView() {
    const Agent agent = testing::make_agent("a1");
    write({cluster::shard_of(agent), cluster::record_key(agent.id), *cluster::encode(agent)});
    for (const char* const id : {"f1", "f2"}) {
      const Framework framework = testing::make_framework(id);
      write({{cluster::ShardKind::frameworks, {}},
             cluster::record_key(framework.id),
             *cluster::encode(framework)});
    }
  }
  void write(const cluster::RecordWrite& record) { index.apply(view.apply({&record, 1})); }
  void put(const Task& task) {
    write({cluster::shard_of(task), cluster::record_key(key_of(task)), *cluster::encode(task)});
  }
  void remove(const Task& task) {
    write({cluster::shard_of(task), cluster::record_key(key_of(task)), {}});
  }
  /// Adds random tasks, and then renames or removes some. Returns all versions of the tasks.
  std::vector<Task> fill(Rng& rng) {
    std::vector<Task> tasks(100);
    for (int number = 0; Task & task : tasks) put(task = random_task(rng, number++));
    for (int i = 0; i < 20; ++i) {
      Task renamed = tasks.at(rng.below(tasks.size()));
      renamed.name = random_app_text(rng);
      put(tasks.emplace_back(renamed));
      remove(tasks.at(rng.below(tasks.size())));
    }
    return tasks;
  }

  cluster::Table view;
  TaskIndex index{view};
};

std::vector<TaskKey> matching_keys(const StoredTasks& tasks, TaskFilter filter) {
  for (const auto& stored : tasks) filter.app.note(stored->id());
  std::vector<TaskKey> keys;
  for (const auto& stored : tasks) {
    if (const Task task = stored->task(); filter.matches(task)) keys.push_back(key_of(task));
  }
  return keys;
}

TaskFilter task_filter(const std::string& app, const std::string& vip = {},
                       const std::string& id = {}) {
  return {.vip = VipFilter{vip}, .node = {}, .app = AppName{app}, .id = id};
}

TEST_CASE("the search for an app finds exactly the tasks that its name matches") {
  std::size_t matches = 0;
  testing::for_each_seed(10, [&matches](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Rng rng{seed};
    IndexedView cluster;
    for (const Task& task : cluster.fill(rng)) {
      for (const std::string& text : {app_id_of(task), task.name, random_app_text(rng)}) {
        CAPTURE(text);
        std::vector<TaskKey> found;
        for (const auto& match : tasks_of_app(cluster.index, AppName{text}))
          found.push_back(key_of(*match));
        REQUIRE(found == matching_keys(cluster.view.list(), task_filter(text)));
        matches += found.size();
      }
    }
  });
  CHECK(matches > 100);
}

TEST_CASE("the task index has a UDP backend until the last one changes or ends") {
  IndexedView cluster;
  const auto task_with = [](const char* id, Protocol protocol) {
    Task task = testing::make_task(id, "a1", "f1");
    task.ports.front().vips = {{VipName{"web.marathon"}, testing::port(80), protocol}};
    return task;
  };
  cluster.put(task_with("first", Protocol::tcp));
  CHECK_FALSE(cluster.index.has_udp_backend());
  cluster.put(task_with("first", Protocol::udp));
  cluster.put(task_with("second", Protocol::udp));
  cluster.remove(task_with("second", Protocol::udp));
  CHECK(cluster.index.has_udp_backend());
  cluster.put(task_with("first", Protocol::tcp));
  CHECK_FALSE(cluster.index.has_udp_backend());
}

TEST_CASE("a task filter selects the same tasks from its candidates as from the whole view") {
  const std::array<std::string, 10> vips{"",
                                         "web",
                                         "/WEB:80",
                                         "web.a",
                                         "web.marathon:80/tcp",
                                         "api.other.l4lb.thisdcos.directory",
                                         "10.1.2.3:80",
                                         "[fd00::1]",
                                         "fd00::1:80",
                                         ":80"};
  std::size_t matches = 0;
  testing::for_each_seed(5, [&](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Rng rng{seed};
    IndexedView cluster;
    for (const Task& task : cluster.fill(rng)) {
      const std::array<std::string, 5> apps{"", "", "/", task.name, task.discovery_name};
      const TaskFilter filter =
          task_filter(apps.at(rng.below(apps.size())), vips.at(rng.below(vips.size())),
                      rng.below(3) == 0 ? task.id.str() : "");
      const auto found = matching_keys(filter.candidates(cluster.index), filter);
      REQUIRE(found == matching_keys(cluster.view.list(), filter));
      matches += found.size();
    }
  });
  CHECK(matches > 100);
}

TEST_CASE("a search by app, VIP or ID does not visit the tasks of other apps") {
  IndexedView cluster;
  std::vector<Task> tasks;
  for (int number = 0; number < 200; ++number) {
    const std::string app = "app" + std::to_string(number % 100);
    Task& task = tasks.emplace_back(testing::make_task(app + '.' + std::to_string(number)));
    task.name = app;
    task.ports.front().vips = {{VipName{"vip-" + app + ".marathon"}, testing::port(80)}};
    cluster.put(task);
  }
  CHECK(task_filter("/App7").candidates(cluster.index).size() == 2);
  CHECK(task_filter("", "vip-app7:80").candidates(cluster.index).size() == 2);
  CHECK(task_filter("", "", "app7.7").candidates(cluster.index).size() == 1);
  CHECK(task_filter("unknown").candidates(cluster.index).empty());

  // The range ends with the app, so a new task within it is no candidate.
  cluster.remove(tasks.at(7));
  cluster.remove(tasks.at(107));
  cluster.put(testing::make_task("app7.5"));
  CHECK(task_filter("app7").candidates(cluster.index).empty());
}

TEST_CASE("a search visits no other tasks if IDs are random, or if distant apps share a VIP") {
  Rng rng{1};
  IndexedView cluster;
  const std::string uuid = ".0a1b2c3d-0000-11ee-8000-00000000";
  for (int number = 0; number < 400; ++number) {
    const bool has_random_id = number % 2 == 0;
    const std::string app = "app" + std::to_string(number % 100);
    Task task = testing::make_task(has_random_id ? std::to_string(rng.below(1ULL << 60U))
                                                 : app + uuid + std::to_string(1000 + number));
    task.name = app;
    const bool is_shared = app == "app1" || app == "app99";
    const IpAddress literal = testing::ip("10.1.2." + std::to_string(number % 100));
    task.ports.front().vips = {
        {VipName{(is_shared ? "shared" : app) + ".marathon"}, testing::port(80)},
        {literal, testing::port(80)}};
    cluster.put(task);
  }
  const auto random_ids = task_filter("app8").candidates(cluster.index);
  CHECK(random_ids.size() == 4);
  CHECK(std::ranges::is_sorted(random_ids, {}, [](const auto& task) { return task->key(); }));
  CHECK(task_filter("", "shared").candidates(cluster.index).size() == 8);
  CHECK(task_filter("", "10.1.2.7:80").candidates(cluster.index).size() == 4);
  CHECK(task_filter("", "shared").candidates(cluster.index, 5).size() == 6);
  CHECK(task_filter("").candidates(cluster.index, 5).size() == 6);

  ClusterDelta allocated;
  const auto allocation = std::make_shared<const VipAllocation>(
      VipAllocation{.name = VipName{"app8.marathon"}, .v4 = testing::ip("10.1.2.7"), .v6 = {}});
  allocated.vips.push_back({nullptr, allocation});
  cluster.index.apply(allocated);
  CHECK(cluster.index.vip_candidates("10.1.2.7").size() == 8);  // by name and by address
  allocated.vips = {{allocation, nullptr}};
  cluster.index.apply(allocated);
  CHECK_FALSE(cluster.index.vip_named_by(testing::ip("10.1.2.7")));
}

TEST_CASE("an app's revision changes with its tasks, and not with those of other apps") {
  IndexedView cluster;
  const auto revision = cluster.index.revision_of(AppName{"/web"});
  Task task = testing::make_task("web.1");
  task.name = "web";
  Task other = testing::make_task("db.1");
  other.name = other.discovery_name = "db";
  other.ports.clear();
  std::uint64_t last = revision();
  const auto has_changed = [&] { return std::exchange(last, revision()) != revision(); };
  cluster.put(task);
  CHECK(has_changed());
  cluster.put(other);
  CHECK_FALSE(has_changed());
  task.state = TaskState::killing;
  cluster.put(task);
  CHECK(has_changed());
  cluster.remove(task);
  CHECK(has_changed());
  CHECK_FALSE(cluster.index.revision_of(AppName{""}));
}

TEST_CASE("a virtual host leads to its app without a visit to other tasks") {
  IndexedView cluster;
  for (const std::string app : {"api", "web"}) {
    Task task = testing::make_task(app + ".1");
    task.name = task.discovery_name = app;
    task.edge_labels =
        Shared{Labels{{"HAPROXY_0_VHOST", app + ".example.com, www." + app + ".org"}}};
    cluster.put(task);
  }
  CHECK(app_with_host(cluster.index, "WWW.web.org") == "/web");
  CHECK(app_with_host(cluster.index, "org.web.www").empty());
  CHECK(cluster.index.virtual_host_candidates("api.example.com").size() == 1);
}

TEST_CASE("a search by node selects the tasks of the agent with that ID or address") {
  IndexedView cluster;
  Agent agent = testing::make_agent("a2");
  agent.addresses = {testing::ip("10.0.0.2"), testing::ip("fd00::2")};
  cluster.write({cluster::shard_of(agent), cluster::record_key(agent.id), *cluster::encode(agent)});
  cluster.put(testing::make_task("t1", "a1"));
  cluster.put(testing::make_task("t2", "a2"));
  cluster.put(testing::make_task("t3", "unknown"));
  for (const char* const node : {"a1", "a2", "10.0.0.2", "fd00::2", "10.0.0.3", "unknown"}) {
    CAPTURE(node);
    TaskFilter filter = task_filter("");
    filter.node = node;
    const StoredTasks candidates = filter.candidates(cluster.index);
    const auto expected = matching_keys(cluster.view.list(), filter);
    CHECK(matching_keys(candidates, filter) == expected);
    CHECK(candidates.size() == expected.size());
  }
}

}  // namespace
}  // namespace muster::daemon
