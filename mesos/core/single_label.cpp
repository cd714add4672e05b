#include "mesos/core/single_label.hpp"

#include "base/task_label.hpp"
#include "base/text.hpp"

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

}  // namespace muster::mesos
