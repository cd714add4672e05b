#include "daemon/diagnosis/app_directory.hpp"

#include <algorithm>
#include <memory>
#include <utility>

#include "base/task_identity.hpp"
#include "base/text.hpp"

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
  const auto is_host = [host](std::string_view one) { return equals_ignoring_case(one, host); };
  const cluster::StoredTask::AppData* previous = nullptr;  // an app's tasks are neighbors
  for (const auto& [key, row] : view.rows()) {
    const auto* const data = row.visible ? row.value->app_data().get() : nullptr;
    if (data == nullptr || std::exchange(previous, data) == data) continue;
    for (const auto& [name, value] : data->marathon ? data->marathon->labels : *data->edge_labels) {
      if (!name.ends_with("_VHOST") || std::ranges::none_of(split(value, ", \t"), is_host))
        continue;
      return app_id_of(key.task, row.value->name(), row.value->discovery_name());
    }
  }
  return {};
}

}  // namespace muster::daemon
