#include "mesos/core/agent_state.hpp"

#include <string>
#include <utility>

#include "base/json/scan.hpp"
#include "mesos/core/snapshot_builder.hpp"

namespace muster::mesos {
namespace {

bool has_text(std::string_view json) {
  return json.size() > 2 && json.front() == '"';
}

/// `executors` and `completed_executors` of one framework. Of what is completed, the state that
/// a task was left in says nothing (it may still read TASK_RUNNING).
void read_executors(JsonScan& scan, SnapshotBuilder& builder, bool completed) {
  const auto read_tasks = [&](std::string_view key) {
    if (key == "tasks" && !completed) {
      scan.array([&] { builder.add_task(scan.skip()); });
    } else if (key == "tasks" || key == "completed_tasks") {
      scan.array([&] { builder.add_ended_task(scan.skip()); });
    }
    // Queued tasks have no container yet.
  };
  scan.array([&] {
    if (!completed) return builder.read_executor(scan, read_tasks);
    // A restarted pod reuses the ID of its executor, so these labels may be outdated.
    builder.see_work();
    scan.object(read_tasks);
  });
}

/// The text between the quotes of an id, which Mesos makes and nothing in it is escaped; empty:
/// there is none.
std::string_view text_of(std::string_view json) {
  return has_text(json) ? json.substr(1, json.size() - 2) : std::string_view{};
}

void read_framework(JsonScan& scan, SnapshotBuilder& builder, bool completed,
                    std::vector<FrameworkId>& unkept) {
  std::string own{"{"};
  std::string_view id;
  bool checkpoints = true;
  const bool is_object = scan.object([&](std::string_view key) {
    if (key == "id" || key == "name" || key == "hostname") {
      const std::string_view value = scan.skip();
      if (key == "id") id = text_of(value);
      if (own.size() > 1) own += ',';
      own.append("\"").append(key).append("\":");
      own.append(value.substr(0, kMaxFrameworkMember));
    } else if (key == "checkpoint") {
      checkpoints = scan.skip() != "false";
    } else if (key == "executors") {
      read_executors(scan, builder, completed);
    } else if (key == "completed_executors") {
      read_executors(scan, builder, true);
    }
  });
  if (completed) return;
  builder.add_framework(is_object ? own + "}" : std::string{"null"});
  if (!checkpoints && !id.empty()) unkept.emplace_back(std::string{id});
}

/// The parts of GET_STATE; false: that is not what it is.
bool read_parts(JsonScan& scan, SnapshotBuilder& builder) {
  return scan.object([&](std::string_view part) {
    if (part == "get_tasks") {
      scan.object([&](std::string_view key) {
        if (key == "launched_tasks") {
          scan.array([&] { builder.add_task(scan.skip()); });
        } else if (key == "terminated_tasks" || key == "completed_tasks") {
          scan.array([&] { builder.add_ended_task(scan.skip()); });
        }
      });
    } else if (part == "get_executors") {
      read_get_executors(scan, builder);
    } else if (part == "get_frameworks") {
      scan.object([&](std::string_view key) {
        if (key == "frameworks") scan.array([&] { builder.add_framework(scan.skip()); });
      });
    }
  });
}

std::optional<ParseError> read_agent(std::string_view json, SnapshotBuilder& builder) {
  JsonScan scan{json};
  bool found = false;
  const bool is_object = scan.object([&](std::string_view key) {
    if (key != "get_agent") return;
    scan.object([&](std::string_view of_agent) {
      if (of_agent != "agent_info" || scan.peek() != '{') return;
      const std::string_view info = scan.skip();
      found = true;
      bool named = false;
      JsonScan inner{info};
      inner.object([&](std::string_view member) { named = named || member == "id"; });
      if (named) builder.add_agent(info);
    });
  });
  if (!is_object || !scan.finish()) return ParseError::not_json;
  if (!found) return ParseError::unexpected_shape;
  return std::nullopt;
}

AgentSnapshot finish(SnapshotBuilder&& builder) {
  AgentSnapshot snapshot{std::move(builder).finish({})};
  // Nobody knows better: lost to an agent is ended, and not, as to a master, out of sight.
  for (TaskGone& gone : snapshot.observation.tasks_gone) gone.reason = GoneReason::terminal;
  snapshot.observation.masters.reset();
  return snapshot;
}

}  // namespace

Result<AgentSnapshot, ParseError> parse_agent_state(std::string_view json,
                                                    const std::optional<IpAddress>& at) {
  SnapshotBuilder builder;
  if (at) builder.set_address(*at);
  JsonScan scan{json};
  std::string_view id;
  std::string_view hostname = "\"\"";
  std::string_view pid = "\"\"";
  std::string_view started;
  std::vector<FrameworkId> unkept;
  bool frameworks = false;
  bool masters = false;
  const bool is_object = scan.object([&](std::string_view key) {
    if (key == "frameworks") {
      frameworks = true;
      scan.array([&] { read_framework(scan, builder, false, unkept); });
    } else if (key == "completed_frameworks") {
      scan.array([&] { read_framework(scan, builder, true, unkept); });
    } else if (key == "id") {
      id = scan.skip();
    } else if (key == "hostname") {
      hostname = scan.skip();
    } else if (key == "pid") {
      pid = scan.skip();
    } else if (key == "reserved_resources_allocated" || key == "unreserved_resources_allocated") {
      if (any_resources(scan)) builder.see_usage();
    } else if (key == "start_time") {
      started = scan.skip();
    }
    masters = masters || key == "slaves";
  });
  if (!is_object || !scan.finish()) return ParseError::not_json;
  if (!frameworks || masters || pid.starts_with("\"master")) return ParseError::unexpected_shape;
  if (has_text(id)) {
    std::string agent{"{\"id\":"};
    agent.append(id).append(",\"hostname\":").append(hostname);
    agent.append(",\"pid\":").append(pid).append("}");
    builder.add_agent(agent);
  }
  AgentSnapshot snapshot = finish(std::move(builder));
  snapshot.started = started;
  snapshot.unkept = std::move(unkept);
  return snapshot;
}

Result<AgentSnapshot, ParseError> parse_agent_get_state(std::string_view state,
                                                        std::string_view agent,
                                                        const std::optional<IpAddress>& at) {
  SnapshotBuilder builder;
  if (at) builder.set_address(*at);
  JsonScan scan{state};
  bool found = false;
  const bool is_object = scan.object([&](std::string_view key) {
    if (key == "get_state") found = read_parts(scan, builder);
  });
  if (!is_object || !scan.finish()) return ParseError::not_json;
  if (!found) return ParseError::unexpected_shape;
  if (const auto error = read_agent(agent, builder)) return *error;
  return finish(std::move(builder));
}

}  // namespace muster::mesos
