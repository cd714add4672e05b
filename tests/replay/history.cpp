#include "tests/replay/history.hpp"

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "tests/support/histories.hpp"

namespace muster::testing::replay {
namespace {

Duration to_duration(const boost::json::value& seconds) {
  return std::chrono::round<Duration>(std::chrono::duration<double>{seconds.to_number<double>()});
}

bool reports_agent_change(const boost::json::value& event) {
  const std::string_view type = event.at("type").as_string();
  return type.starts_with("AGENT_") ||
         (type == "TASK_UPDATED" && event.at("task_updated").at("state") == "TASK_UNREACHABLE");
}

}  // namespace

History load_history(const std::string& name) {
  History history;
  std::set<Duration> event_times;
  std::optional<Duration> agent_change;  // the first one since the last mesos_state
  for (const boost::json::value& value : read_history(name)) {
    Line line{to_duration(value.at("t")), std::string{value.at("kind").as_string()},
              value.as_object()};
    if (line.kind == "header") {
      history.started += to_duration(value.at("started"));
      history.vip = line.text("vip");
    } else if (line.kind == "marathon_event" || line.kind == "marathon_other_event") {
      event_times.insert(line.time);
    } else if (line.kind == "marathon_body") {
      const auto first_event = event_times.upper_bound(to_duration(value.at("after")));
      if (first_event != event_times.end()) line.time = *first_event;
    } else if (line.kind == "mesos_event" && reports_agent_change(value.at("data"))) {
      agent_change = agent_change.value_or(line.time);
    } else if (line.kind == "mesos_state") {
      line.time = std::exchange(agent_change, std::nullopt).value_or(line.time);
    }
    history.lines.push_back(std::move(line));
  }
  std::ranges::stable_sort(history.lines, {}, [](const Line& line) {
    return std::pair{line.time, line.kind != "marathon_body" && line.kind != "mesos_state"};
  });
  return history;
}

}  // namespace muster::testing::replay
