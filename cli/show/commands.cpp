#include "cli/commands.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <ctime>

#include "base/app_name.hpp"
#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/show/backend_states.hpp"
#include "cli/show/find_vip.hpp"
#include "cli/table.hpp"

namespace muster::cli {
namespace {

// What there is of the cluster may be nothing only where that is known.
template <class List>
int ask_cluster(const Target& target, const std::string& path, std::string (*show)(const List&),
                const std::string& error_if_empty = {}) {
  const auto response = ask_daemon(target, path);
  if (!response) return complain(target, response.error());
  if (target.json) print_json(*response);
  const auto list = api::from_json<List>(*response);
  if (list.empty()) {
    const std::string unknown = not_known_yet(target);
    if (!unknown.empty()) return complain(unknown, kTrouble);
    if (!error_if_empty.empty()) return complain(error_if_empty);
  }
  if (!target.json) print(show(list));
  return kGood;
}

std::string show_vips(const api::Vips& vips) {
  if (vips.empty()) return "no VIPs\n";
  Rows rows{{"VIP", "ADDRESS", "BACKEND", "STATE", "CONNECTIONS"}};
  for (const api::Vip& vip : vips) {
    std::string name = label_of(vip);
    std::string address = vip.address;
    if (vip.backend.empty()) rows.push_back({name, address, "none: refuses connections"});
    for (const api::Backend& backend : vip.backend) {
      const std::string weight =
          backend.weight > 1 ? ", weight " + std::to_string(backend.weight) : "";
      rows.push_back({name, address, backend.endpoint, state_of(backend) + weight,
                      std::to_string(backend.connections)});
      name.clear();
      address.clear();
    }
  }
  return dry_run_notice(vips.front()) + table(rows);
}

std::string show_tasks(const api::Tasks& tasks) {
  if (tasks.empty()) return "no tasks\n";
  Rows rows{{"TASK", "FRAMEWORK", "STATE", "HEALTH", "AGENT", "ENDPOINTS", "ID"}};
  for (const api::Task& task : tasks) {
    api::Strings endpoints;
    for (const api::TaskPort& port : task.ports) {
      endpoints.insert(endpoints.end(), port.endpoints.begin(), port.endpoints.end());
    }
    const std::string health = is_excluded(task)   ? task.exclusion
                               : task.agent_unseen ? "agent unseen"
                               : task.host_down    ? "host down"
                                                   : task.health;
    rows.push_back({task.name, task.framework, task.state, health, join(task.agent_addresses),
                    join(endpoints.empty() ? task.addresses : endpoints), task.id});
  }
  return table(rows);
}

std::string show_members(const std::vector<api::Node>& nodes) {
  Rows rows;
  for (const api::Node& node : nodes) {
    api::Strings roles;
    if (node.self) roles.emplace_back("this node");
    if (node.publisher || node.observer)
      roles.emplace_back(node.publisher ? "publisher" : "standby");
    rows.push_back({join(node.endpoints), node.status, join(roles), node.version,
                    node.agent.value_or(""), node.id});
  }
  // As addresses: 10.0.0.9 before 10.0.0.10.
  std::ranges::sort(rows, {}, [](const auto& row) {
    const std::string& all = row.front();
    return std::pair{Endpoint::parse(all.substr(0, all.find(','))), all};
  });
  rows.insert(rows.begin(), {"ADDRESS", "STATUS", "ROLE", "VERSION", "AGENT", "ID"});
  return table(rows);
}

std::string show_records(const api::Records& list) {
  if (list.records.empty()) return "no records\n";
  Rows rows{{"NAME", "TYPE", "DATA"}};
  for (const api::Record& record : list.records) {
    rows.push_back({record.name, record.type, record.data});
  }
  return table(rows) +
         (list.more ? "output truncated: pass part of a name to filter the records\n" : "");
}

// As the daemon's log has it.
std::string clock_time(double unix_time) {
  const auto seconds = static_cast<std::time_t>(unix_time);
  std::tm parts{};
  std::array<char, 32> out{};
  if (gmtime_r(&seconds, &parts) == nullptr) return {};
  return {out.data(), std::strftime(out.data(), out.size(), "%Y-%m-%d %H:%M:%S", &parts)};
}

std::string show_changes(const api::Changes& recent) {
  const std::chrono::duration<double> now = std::chrono::system_clock::now().time_since_epoch();
  Rows rows{{"AGE", "TIME (UTC)", "EVENT"}};
  for (const api::Change& change : recent.changes) {
    rows.push_back({span(now.count() - change.at), clock_time(change.at), change.text});
  }
  return rows.size() == 1 ? "no changes since the daemon started\n" : table(rows);
}

}  // namespace

int vips(const Target& target) {
  return ask_cluster(target, "/v1/vips", show_vips);
}
int tasks(const Target& target, const std::string& app) {
  if (marathon_task_name(app).empty()) return ask_cluster(target, "/v1/tasks", show_tasks);
  return ask_cluster(target, "/v1/tasks?app=" + escaped(app), show_tasks,
                     "no task named \"" + app + "\"; run `muster tasks` to list all tasks");
}
int changes(const Target& target) {
  return show_document(target, "/v1/changes", show_changes);
}

int members(const Target& target) {
  const auto answer = ask_daemon(target, "/v1/nodes");
  if (!answer && answer.error().status != kHttpNotFound) return complain(answer.error().line);
  const auto nodes = answer ? api::from_json<api::Nodes>(*answer).nodes : std::vector<api::Node>{};
  if (nodes.empty()) {
    return complain(
        "cannot list members: gossip is not enabled on this node; add a [gossip] section to its "
        "configuration");
  }
  if (target.json) {
    print_json(*answer);
  } else {
    print(show_members(nodes));
  }
  const auto is_down = [](const api::Node& node) { return node.status.ends_with("_down"); };
  return std::ranges::any_of(nodes, is_down) ? kTrouble : kGood;
}

int records(const Target& target, const std::string& part) {
  return show_document(target, "/v1/records?limit=100000&contains=" + escaped(part), show_records);
}

}  // namespace muster::cli
