#include "daemon/diagnosis/app_directory.hpp"

#include <memory>
#include <utility>

#include "base/nearest.hpp"
#include "base/problems.hpp"
#include "base/task_identity.hpp"
#include "base/text.hpp"
#include "daemon/diagnosis/app_labels.hpp"

namespace muster::daemon {

TaskList tasks_of_app(const TaskIndex& index, AppName name) {
  const StoredTasks candidates = index.app_candidates(name);
  for (const auto& stored : candidates) name.note(stored->id());
  TaskList found;
  for (const auto& stored : candidates) {
    if (!name.matches(stored->id(), stored->name(), stored->discovery_name())) continue;
    found.push_back(std::make_shared<const Task>(stored->task()));
  }
  return found;
}

std::string app_with_host(const cluster::Table& view, std::string_view host) {
  const cluster::StoredTask::AppData* previous = nullptr;  // an app's tasks are neighbors
  for (const auto& [key, row] : view.rows()) {
    const auto* const data = row.visible ? row.value->app_data().get() : nullptr;
    if (data == nullptr || std::exchange(previous, data) == data) continue;
    if (lists_virtual_host(data->marathon ? data->marathon->labels : *data->edge_labels, host)) {
      return app_id_of(key.task, row.value->name(), row.value->discovery_name());
    }
  }
  return {};
}

std::string describe_unknown_app(const std::string& name, const api::Strings& ids) {
  const auto similar = nearest(name.starts_with('/') ? name : '/' + name, ids);
  return "no app named " + in_quotes(name) + " has a task" +
         (similar ? "; did you mean " + *similar + '?'
                  : "; check its deployment in the scheduler, or run `muster tasks`");
}

}  // namespace muster::daemon
