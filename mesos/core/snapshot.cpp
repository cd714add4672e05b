#include "mesos/core/snapshot.hpp"

#include "base/json/scan.hpp"
#include "mesos/core/snapshot_builder.hpp"

namespace muster::mesos {
namespace {

/// One entry of /state's `frameworks`, its tasks in it.
void read_framework(JsonScan& scan, SnapshotBuilder& builder) {
  // Collected rather than parsed in place: an entry can be as large as the whole document.
  std::string own{"{"};
  const auto keep = [&](std::string_view key) {
    if (own.size() > 1) own += ',';
    own.append("\"").append(key).append("\":");
    own.append(scan.skip().substr(0, kMaxFrameworkMember));
  };
  const auto tasks = [&] { scan.array([&] { builder.add_task(scan.skip()); }); };
  const bool is_object = scan.object([&](std::string_view key) {
    if (key == "id" || key == "name" || key == "hostname" || key == "pid") {
      keep(key);
    } else if (key == "webui_url") {
      // A truncated value would invalidate the whole framework.
      if (const std::string_view url = scan.skip(); url.size() <= kMaxFrameworkMember) {
        own.append(own.size() > 1 ? "," : "").append(R"("webui_url":)").append(url);
      }
    } else if (key == "tasks") {
      tasks();
    } else if (key == "completed_tasks") {
      scan.array([&] { builder.add_completed_task(scan.skip()); });
    } else if (key == "executors") {  // an agent has the tasks in here; a master's have none
      scan.array([&] {
        builder.read_executor(scan, [&](std::string_view of_executor) {
          if (of_executor == "tasks") tasks();
        });
      });
    }
  });
  builder.add_framework(is_object ? own + "}" : std::string{"null"});
}

/// What tells an agent's /state from a master's, and the agent itself.
struct Self {
  std::string_view id = "null", hostname = "null", pid = "null", leader = "null";
  bool has_slaves = false;
  std::vector<std::string_view> completed_frameworks;  // ids; an agent's run on elsewhere
};

void read_state_member(std::string_view key, JsonScan& scan, SnapshotBuilder& builder, Self& self) {
  if (key == "slaves") {
    self.has_slaves = true;
    scan.array([&] { builder.add_agent(scan.skip()); });
  } else if (key == "recovered_slaves") {
    scan.array([&] { builder.add_recovering(scan.skip()); });
  } else if (key == "frameworks") {
    scan.array([&] { read_framework(scan, builder); });
  } else if (key == "orphan_tasks" || key == "unregistered_frameworks") {
    scan.array([&] { builder.see_orphan(); });
  } else if (key == "completed_frameworks") {
    scan.array([&] {
      scan.object([&](std::string_view of_framework) {
        if (of_framework == "id") self.completed_frameworks.push_back(scan.skip());
      });
    });
  } else if (key == "leader") {
    self.leader = scan.skip();
    builder.set_leader(self.leader);
  } else if (key == "leader_info") {
    scan.object([&](std::string_view of_leader) {
      if (of_leader == "hostname") builder.set_leader_hostname(scan.skip());
    });
  } else if (key == "id") {
    self.id = scan.skip();
  } else if (key == "hostname") {
    self.hostname = scan.skip();
  } else if (key == "pid") {
    self.pid = scan.skip();
  }
}

std::optional<ParseError> read_state(std::string_view json, SnapshotBuilder& builder) {
  JsonScan scan{json};
  Self self;
  bool known_shape = false;
  const bool is_object = scan.object([&](std::string_view key) {
    known_shape = known_shape || key == "frameworks" || key == "slaves";
    read_state_member(key, scan, builder, self);
  });
  if (!is_object || !scan.finish()) return ParseError::not_json;
  if (!known_shape) return ParseError::unexpected_shape;
  if (self.has_slaves) {
    builder.set_master_id(self.id);
    for (const std::string_view id : self.completed_frameworks) builder.add_completed_framework(id);
  }
  if (!self.has_slaves && self.pid.starts_with("\"slave")) {
    std::string agent{"{\"id\":"};
    agent.append(self.id).append(",\"hostname\":").append(self.hostname);
    agent.append(",\"pid\":").append(self.pid).append("}");
    builder.add_agent(agent);
  }
  const bool is_master = self.pid.starts_with("\"master");
  if (is_master && (self.leader == "null" || self.leader != self.pid)) builder.set_not_leading();
  return std::nullopt;
}

/// Parses a response of the operator API, whose content is the object `member`.
Result<Snapshot, ParseError> parse_response(std::string_view json, std::string_view member,
                                            void (*read)(JsonScan&, SnapshotBuilder&),
                                            const KnownHosts& hosts) {
  SnapshotBuilder builder;
  JsonScan scan{json};
  bool found = false;
  const bool is_object = scan.object([&](std::string_view key) {
    if (key != member) return;
    found = scan.peek() == '{';
    read(scan, builder);
  });
  if (!is_object || !scan.finish()) return ParseError::not_json;
  if (!found) return ParseError::unexpected_shape;
  return std::move(builder).finish(hosts);
}

}  // namespace

void read_get_executors(JsonScan& scan, SnapshotBuilder& builder) {
  scan.object([&](std::string_view key) {
    if (key == "executors") scan.array([&] { builder.read_executor(scan); });
  });
}

void read_get_state(JsonScan& scan, SnapshotBuilder& builder) {
  const auto tasks = [&] { scan.array([&] { builder.add_task(scan.skip()); }); };
  const auto frameworks = [&] { scan.array([&] { builder.add_framework(scan.skip()); }); };
  scan.object([&](std::string_view part) {
    if (part == "get_tasks") {
      scan.object([&](std::string_view key) {
        // `launched_tasks` is what an agent calls them. Unreachable ones are not there.
        if (key == "tasks" || key == "launched_tasks") tasks();
        if (key == "completed_tasks") {
          scan.array([&] { builder.add_completed_task(scan.skip()); });
        }
      });
    } else if (part == "get_executors") {
      read_get_executors(scan, builder);
    } else if (part == "get_frameworks") {
      scan.object([&](std::string_view key) {
        if (key == "frameworks" || key == "recovered_frameworks") frameworks();
        if (key == "completed_frameworks") {
          scan.array([&] { builder.add_completed_framework(scan.skip()); });
        }
      });
    } else if (part == "get_agents") {
      scan.object([&](std::string_view key) {
        if (key == "agents") scan.array([&] { builder.add_agent(scan.skip()); });
        if (key == "recovered_agents") scan.array([&] { builder.add_recovering(scan.skip()); });
      });
    }
  });
}

Result<Snapshot, ParseError> parse_state(std::string_view json, const KnownHosts& hosts) {
  SnapshotBuilder builder;
  if (const auto error = read_state(json, builder)) return *error;
  return std::move(builder).finish(hosts);
}

Result<Snapshot, ParseError> consume_state(std::string json, const KnownHosts& hosts,
                                           const RunBoth& run_both) {
  SnapshotBuilder builder{run_both};
  if (const auto error = read_state(json, builder)) return *error;
  builder.read_tasks();
  std::string{}.swap(json);
  return std::move(builder).finish(hosts);
}

Result<Snapshot, ParseError> parse_get_state(std::string_view json, const KnownHosts& hosts) {
  return parse_response(json, "get_state", read_get_state, hosts);
}

Result<Snapshot, ParseError> parse_get_executors(std::string_view json) {
  return parse_response(json, "get_executors", read_get_executors, {});
}

Result<std::vector<Agent>, ParseError> parse_get_agents(std::string_view json) {
  SnapshotBuilder builder;
  JsonScan scan{json};
  bool found = false;
  const bool is_object = scan.object([&](std::string_view key) {
    if (key != "get_agents") return;
    found = scan.peek() == '{';
    scan.object([&](std::string_view of_agents) {
      // The recovered ones are the master's memory: it has not heard of them yet, we may reach
      // them.
      if (of_agents == "agents" || of_agents == "recovered_agents") {
        scan.array([&] { builder.add_agent(scan.skip()); });
      }
    });
  });
  if (!is_object || !scan.finish()) return ParseError::not_json;
  if (!found) return ParseError::unexpected_shape;
  const Snapshot snapshot = std::move(builder).finish({});
  std::vector<Agent> agents;
  agents.reserve(snapshot.tables.agents.size());
  for (const auto& [id, agent] : snapshot.tables.agents) agents.push_back(agent);
  return agents;
}

}  // namespace muster::mesos
