#include "daemon/diagnosis/app_directory.hpp"

#include <algorithm>
#include <array>
#include <set>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "base/rng.hpp"
#include "base/task_identity.hpp"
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
  const std::array<std::string, 4> ids{prefix + ".instance-" + uuid + "._app.1",
                                       prefix + ".instance-" + uuid + ".api.1", prefix + '.' + uuid,
                                       "task" + std::to_string(number)};
  Task task = testing::make_task(ids.at(rng.below(ids.size())));
  task.name = random_app_text(rng);
  task.discovery_name = rng.below(2) == 0 ? "" : random_app_text(rng);
  return task;
}

void fill(cluster::Table& view, const std::vector<Task>& tasks) {
  using cluster::encode;
  using cluster::record_key;
  const Agent agent = testing::make_agent("a1");
  const Framework framework = testing::make_framework("f1");
  std::vector<cluster::RecordWrite> writes{
      {cluster::shard_of(agent), record_key(agent.id), *encode(agent)},
      {{cluster::ShardKind::frameworks, {}}, record_key(framework.id), *encode(framework)}};
  writes.reserve(writes.size() + tasks.size());
  for (const Task& task : tasks) {
    writes.push_back({cluster::shard_of(task), record_key(key_of(task)), *encode(task)});
  }
  view.apply(writes);
}

std::set<TaskId> matching_ids(const std::vector<Task>& tasks, AppName name) {
  for (const Task& task : tasks) name.note(task.id);
  std::set<TaskId> ids;
  for (const Task& task : tasks) {
    if (name.matches(task.id, task.name, task.discovery_name)) ids.insert(task.id);
  }
  return ids;
}

TEST_CASE("the search for an app finds exactly the tasks that its name matches") {
  std::size_t matches = 0;
  testing::for_each_seed(10, [&matches](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Rng rng{seed};
    std::vector<Task> tasks(100);
    for (int number = 0; Task & task : tasks) task = random_task(rng, number++);
    cluster::Table view;
    fill(view, tasks);
    for (const Task& task : tasks) {
      for (const std::string& text : {app_id_of(task), task.name, random_app_text(rng)}) {
        CAPTURE(text);
        std::set<TaskId> found;
        for (const auto& match : tasks_of_app(view, AppName{text})) found.insert(match->id);
        REQUIRE(found == matching_ids(tasks, AppName{text}));
        matches += found.size();
      }
    }
  });
  CHECK(matches > 100);
}

}  // namespace
}  // namespace muster::daemon
