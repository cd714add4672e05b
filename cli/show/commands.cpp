#include "cli/commands.hpp"

#include <algorithm>
#include <cstdio>

#include "base/app_name.hpp"
#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/show/diagnosis.hpp"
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

std::string show_vips(const api::Vips& unsorted) {
  if (unsorted.empty()) return "no VIPs\n";
  api::Vips vips = unsorted;
  std::ranges::stable_sort(vips, {}, &api::Vip::vip);
  Rows rows{{"VIP", "ADDRESS", "BACKEND", "STATE", "CONNECTIONS"}};
  for (const api::Vip& vip : vips) {
    std::string name = label_of(vip);
    std::string address = vip.address;
    if (vip.backend.empty()) rows.push_back({name, address, "none: refuses connections"});
    for (const api::Backend& backend : vip.backend) {
      const std::string weight =
          backend.weight > 1 ? ", weight " + std::to_string(backend.weight) : "";
      rows.push_back({name, address, backend.endpoint, describe_backend_state(backend) + weight,
                      std::to_string(backend.connections)});
      name.clear();
      address.clear();
    }
  }
  return std::string{*vips.front().planned ? kDryRunNotice : ""} + table(rows);
}

std::string show_tasks(const api::Tasks& tasks) {
  if (tasks.empty()) return "no tasks\n";
  Rows rows{{"APP", "FRAMEWORK", "STATE", "HEALTH", "AGENT", "ENDPOINTS", "ID"}};
  for (const api::Task& task : tasks) {
    api::Strings endpoints;
    for (const api::TaskPort& port : task.ports) {
      endpoints.insert(endpoints.end(), port.endpoints.begin(), port.endpoints.end());
    }
    const bool is_plain = task.reason == "ok" || task.reason.empty();
    rows.push_back({task.app.empty() ? task.name : task.app, task.framework, task.state,
                    is_plain ? task.health : reason_words(task.reason), join(task.agent_addresses),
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

}  // namespace

int vips(const Target& target, const std::string& name) {
  if (name.empty()) return ask_cluster(target, "/v1/vips", show_vips);
  return ask_cluster(target, "/v1/vips?vip=" + escaped(name), show_vips,
                     "no VIP named \"" + name + "\"; run `muster vips` to list all VIPs");
}
int tasks(const Target& target, const std::string& app, const std::string& node) {
  const bool has_app = !marathon_task_name(app).empty();
  if (!has_app && node.empty()) return ask_cluster(target, "/v1/tasks", show_tasks);
  const std::string path =
      "/v1/tasks?app=" + escaped(has_app ? app : "") + "&node=" + escaped(node);
  const int status = ask_cluster(target, path, show_tasks,
                                 has_app ? "no task named \"" + app + '"' +
                                               (node.empty() ? "" : " runs on " + node) +
                                               "; run `muster tasks` to list all tasks"
                                         : "");
  if (status != kGood || !has_app || target.json) return status;
  if (const auto diagnosed = fetch_app(target, app); diagnosed && !diagnosed->status.is_ok()) {
    std::fflush(stdout);  // scripts read the table from stdout
    std::fputs(('\n' + show_diagnosis(diagnosed->status)).c_str(), stderr);
  }
  return status;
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

}  // namespace muster::cli
