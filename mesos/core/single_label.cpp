#include "mesos/core/single_label.hpp"

#include "base/marathon_id.hpp"
#include "base/task_label.hpp"
#include "base/text.hpp"
#include "mesos/core/task_labels.hpp"

namespace muster::mesos {

bool is_single_label(std::string_view key) {
  return equals_ignoring_case(strip_aurora_prefix(trim(key)), "muster_single");
}

std::optional<bool> parse_single_value(std::string_view value) {
  value = trim(value);
  for (const std::string_view word : {"true", "yes", "on", "1"}) {
    if (equals_ignoring_case(value, word)) return true;
  }
  for (const std::string_view word : {"false", "no", "off", "0"}) {
    if (equals_ignoring_case(value, word)) return false;
  }
  return std::nullopt;
}

std::int64_t start_time_ms(const TaskId& id, const TaskInfo& info) {
  // Mesos keeps only the latest of consecutive TASK_RUNNING statuses, so each health update moves
  // that timestamp. Without an earlier status, the creation time of the instance is more reliable.
  const bool timestamp_is_stable = info.first_status_ms != 0 && !info.first_status_running;
  if (timestamp_is_stable || incarnation_of(id).number > 1) {
    return static_cast<std::int64_t>(info.first_status_ms);
  }
  return uuid_time_ms(id).value_or(static_cast<std::int64_t>(info.first_status_ms));
}

}  // namespace muster::mesos
