// /v1/tasks: the tasks of the cluster.

#include <algorithm>
#include <limits>
#include <map>
#include <string>

#include "base/text.hpp"
#include "daemon/http/router.hpp"
#include "daemon/lb/listings.hpp"
#include "daemon/queries/query_module.hpp"
#include "daemon/queries/task_selection.hpp"
#include "daemon/scheduler.hpp"
#include "daemon/state/cluster_state.hpp"

namespace muster::daemon {
namespace {

/// So few tasks are a lookup, however large each is.
constexpr std::size_t kMaxFirstTasks = 100;

/// Selects tasks by a part of their ID.
struct TaskSearch {
  std::string text;  // in lower case; empty text matches all tasks
  std::size_t limit = std::numeric_limits<std::size_t>::max();

  bool matches(const TaskId& id) const {
    return text.empty() || ascii_lower(id.str()).contains(text);
  }
};

HttpResponse tasks_response(const StoredTasks& tasks, const TaskFilter& filter,
                            const TaskSearch& search,
                            const std::map<TaskKey, std::string>& health_reasons) {
  constexpr std::size_t kBytesPerTask = 800;
  api::JsonText text;
  text.reserve(std::min(tasks.size(), search.limit) * kBytesPerTask);
  text.open('[');
  std::size_t listed = 0;
  const auto append = [&](const Task& task) {
    ++listed;
    api::Task entry = describe_task(task);
    const auto reason = health_reasons.find(key_of(task));
    if (reason != health_reasons.end()) entry.health_reason = reason->second;
    text.next_line();
    text.add(entry);
  };
  for_each_match(tasks, filter, append,
                 [&](const TaskId& id) { return listed < search.limit && search.matches(id); });
  text.close(']');
  return list_response(std::move(text));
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
    const TaskIndex& index = modules.state.task_index();
    const bool takes_first =
        filter.empty() && search.text.empty() && search.limit <= kMaxFirstTasks;
    auto candidates =
        takes_first ? index.all(search.limit) : admitted_candidates(request, filter, index);
    if (!candidates) return Queue::lists;
    std::map<TaskKey, std::string> reasons;
    for (const auto& task : *candidates) modules.scheduler.add_health_reason(task->key(), reasons);
    const Cost cost = cost_of(count_items(*candidates));
    auto build = [tasks = std::move(*candidates), filter = std::move(filter), search,
                  reasons = std::move(reasons)] {
      return tasks_response(tasks, filter, search, reasons);
    };
    return cacheable({std::move(build), cost});
  };
  const auto revision_of = [&modules](const Request& request) {
    return modules.state.task_index().revision_of(AppName{request.text("app")});
  };
  router.get("/v1/tasks", {.needs_state = true, .watchable = true, .revision_of = revision_of},
             list_tasks);
}

}  // namespace muster::daemon
