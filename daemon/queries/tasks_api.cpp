// /v1/tasks: the tasks of the cluster.

#include <array>
#include <functional>
#include <limits>
#include <string_view>

#include <boost/json/monotonic_resource.hpp>
#include <boost/json/serialize.hpp>

#include "base/hash.hpp"
#include "base/text.hpp"
#include "daemon/http/router.hpp"
#include "daemon/lb/listings.hpp"
#include "daemon/queries/query_module.hpp"
#include "daemon/queries/task_selection.hpp"
#include "daemon/scheduler.hpp"
#include "daemon/state/cluster_state.hpp"

namespace muster::daemon {
namespace {

std::string serialize_task(const api::Task& task) {
  std::array<unsigned char, 4096> buffer;  // holds the JSON tree of a typical task
  json::monotonic_resource memory{buffer.data(), buffer.size()};
  return json::serialize(api::to_json(task, &memory));
}

/// Selects tasks by a part of their ID.
struct TaskSearch {
  std::string text;  // in lower case; empty text matches all tasks
  std::size_t limit = std::numeric_limits<std::size_t>::max();

  bool matches(const TaskId& id) const {
    return text.empty() || ascii_lower(id.str()).contains(text);
  }
};

/// Serializes task by task, because a JSON tree of 100,000 tasks is many times larger than its
/// text.
HttpResponse tasks_response(const StoredTasks& tasks, const TaskFilter& filter,
                            const TaskSearch& search,
                            const std::map<TaskKey, std::string>& health_reasons) {
  std::string body = "[";
  std::uint64_t hash = 0;
  std::size_t listed = 0;
  const auto append = [&](const Task& task) {
    if (listed++ > 0) body += ",\n";
    api::Task entry = describe_task(task);
    const std::size_t begin = body.size();
    body += serialize_task(entry);
    hash = mix(hash, std::hash<std::string_view>{}(std::string_view{body}.substr(begin)));
    // The reason is not hashed, because it contains an age that changes every second.
    const auto reason = health_reasons.find(key_of(task));
    if (reason == health_reasons.end()) return;
    entry.health_reason = reason->second;
    body.replace(begin, std::string::npos, serialize_task(entry));
  };
  for_each_match(tasks, filter, append,
                 [&](const TaskId& id) { return listed < search.limit && search.matches(id); });
  return {.body = std::move(body) + "]\n", .content = hash};
}

}  // namespace

void add_tasks_route(Router& router, const QueryModule::Dependencies& modules) {
  const auto list_tasks = [&modules](const Request& request) -> Reply {
    TaskSearch search{.text = ascii_lower(request.text("contains"))};
    if (request.has("limit")) {
      const auto limit = request.number<std::size_t>("limit");
      if (!limit) return text_reply(400, "limit: expected a number of tasks");
      search.limit = *limit;
    }
    TaskFilter filter = parse_task_filter(request, modules);
    StoredTasks candidates = filter.candidates(modules.state.task_index());
    return cacheable({[tasks = std::move(candidates), filter = std::move(filter), search,
                       reasons = modules.scheduler.health_reasons()] {
                        return tasks_response(tasks, filter, search, reasons);
                      },
                      Cost::listing});
  };
  router.get("/v1/tasks", {.needs_state = true, .watchable = true}, list_tasks);
}

}  // namespace muster::daemon
