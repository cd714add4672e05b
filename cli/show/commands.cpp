#include "cli/commands.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <ctime>

#include <boost/json.hpp>

#include "base/app_name.hpp"
#include "cli/ask.hpp"
#include "cli/show/backend_states.hpp"
#include "cli/show/balancer_line.hpp"
#include "cli/show/find_vip.hpp"
#include "cli/show/marathon_line.hpp"
#include "cli/show/problems.hpp"
#include "cli/table.hpp"

namespace muster::cli {
namespace {

namespace json = boost::json;
using Rows = std::vector<std::vector<std::string>>;

constexpr double kOld = 60;  // s without a word that what is served is still so

// What there is of the cluster may be nothing only where that is known.
int ask_cluster(const Target& target, const std::string& path,
                std::string (*show)(const json::value&)) {
  const auto value = ask_daemon(target, path);
  if (!value) return complain(target, value.error());
  const std::string unknown = items(*value).empty() ? not_known_yet(target) : std::string{};
  if (target.json) {
    print_json(*value);
  } else if (unknown.empty()) {
    print(show(*value));
  }
  return unknown.empty() ? kGood : complain(unknown, kTrouble);
}

// Asks the daemon; prints its JSON as it is, or what `show` makes of it.
int ask(const Target& target, const std::string& path, std::string (*show)(const json::value&),
        bool (*good)(const json::value&) = nullptr) {
  const auto value = ask_daemon(target, path);
  if (!value) return complain(target, value.error());
  if (target.json) {
    print_json(*value);
  } else {
    print(show(*value));
  }
  return good == nullptr || good(*value) ? kGood : kTrouble;
}

std::string show_vips(const json::value& vips) {
  if (!vips.is_array() || vips.get_array().empty()) return "no VIPs\n";
  Rows rows{{"VIP", "ADDRESS", "BACKEND", "STATE", "CONNECTIONS"}};
  for (const json::value& vip : vips.get_array()) {
    std::string name = label_of(vip);
    std::string address = text(vip, "address");
    const json::array& backends = list(vip, "backend");
    if (backends.empty()) rows.push_back({name, address, "none: refuses connections"});
    for (const json::value& backend : backends) {
      const double weight = number(backend, "weight");
      rows.push_back({name, address, text(backend, "endpoint"),
                      state_of(backend) + (weight > 1 ? ", weight " + text(backend, "weight") : ""),
                      text(backend, "connections")});
      name.clear();
      address.clear();
    }
  }
  return planned(vips.get_array().front()) + table(rows);
}

std::string show_tasks(const json::value& tasks) {
  if (!tasks.is_array() || tasks.get_array().empty()) return "no tasks\n";
  Rows rows{{"TASK", "FRAMEWORK", "STATE", "HEALTH", "AGENT", "ENDPOINTS", "ID"}};
  for (const json::value& task : tasks.get_array()) {
    std::string endpoints;
    for (const json::value& port : list(task, "ports")) {
      const std::string more = text(port, "endpoints");
      if (!more.empty()) endpoints += (endpoints.empty() ? "" : ", ") + more;
    }
    if (endpoints.empty()) endpoints = text(task, "addresses");
    const std::string health = is_excluded(task)               ? text(task, "exclusion")
                               : is_true(task, "agent_unseen") ? "agent unseen"
                               : is_true(task, "host_down")    ? "host down"
                                                               : text(task, "health");
    rows.push_back({text(task, "name"), text(task, "framework"), text(task, "state"), health,
                    text(task, "agent_addresses"), endpoints, text(task, "id")});
  }
  return table(rows);
}

std::string show_members(const json::value& answer) {
  Rows rows;
  for (const json::value& node : list(answer, "nodes")) {
    std::string role = is_true(node, "self") ? "this node" : "";
    const char* duty = is_true(node, "publisher")  ? "publisher"
                       : is_true(node, "observer") ? "standby"
                                                   : "";
    if (!role.empty() && *duty != 0) role += ", ";
    rows.push_back({text(node, "endpoints"), text(node, "status"), role + duty,
                    text(node, "version"), text(node, "agent"), text(node, "id")});
  }
  if (rows.empty()) return "no nodes\n";
  // As addresses: 10.0.0.9 before 10.0.0.10.
  std::ranges::sort(rows, {}, [](const auto& row) {
    const std::string& all = row.front();
    return std::pair{Endpoint::parse(all.substr(0, all.find(','))), all};
  });
  rows.insert(rows.begin(), {"ADDRESS", "STATUS", "ROLE", "VERSION", "AGENT", "ID"});
  return table(rows);
}

bool members_good(const json::value& answer) {
  for (const json::value& node : list(answer, "nodes")) {
    if (text(node, "status").ends_with("_down")) return false;
  }
  return true;
}

std::string show_records(const json::value& answer) {
  Rows rows{{"NAME", "TYPE", "DATA"}};
  for (const json::value& record : list(answer, "records")) {
    rows.push_back({text(record, "name"), text(record, "type"), text(record, "data")});
  }
  if (rows.size() == 1) return "no records\n";
  return table(rows) + (is_true(answer, "more")
                            ? "output truncated: pass part of a name to filter the records\n"
                            : "");
}

// As the daemon's log has it.
std::string clock_time(double unix_time) {
  const auto seconds = static_cast<std::time_t>(unix_time);
  std::tm parts{};
  std::array<char, 32> out{};
  if (gmtime_r(&seconds, &parts) == nullptr) return {};
  return {out.data(), std::strftime(out.data(), out.size(), "%Y-%m-%d %H:%M:%S", &parts)};
}

std::string show_changes(const json::value& answer) {
  const std::chrono::duration<double> now = std::chrono::system_clock::now().time_since_epoch();
  Rows rows{{"AGE", "TIME (UTC)", "EVENT"}};
  for (const json::value& change : list(answer, "changes")) {
    const double when = number(change, "at");
    rows.push_back({span(now.count() - when), clock_time(when), text(change, "text")});
  }
  return rows.size() == 1 ? "no changes since the daemon started\n" : table(rows);
}

/// Who says what runs on this node. Daemons of earlier versions do not tell: nothing.
std::string told_by(const json::value& agent) {
  const std::string source = text(agent, "source");
  if (source.empty() || source == "master") return {};  // the line `mesos` has that
  const std::string held = text(agent, "held_tasks");
  const std::string age = span(agent, "last_answer_seconds");
  const bool answers = text(agent, "state") == "polling";
  return with_error(text(agent, "agent") +
                        (answers ? " reports the local tasks" : " is unreachable") +
                        ", last response " + (age.empty() ? "never" : age + " ago") + ", " +
                        plural(text(agent, "tasks"), "task") +
                        (held.empty() || held == "0" ? "" : ", " + held + " held"),
                    text(agent, "last_error"));
}

/// Agents that somebody who should has no word of; empty: there are none.
std::string lost_agents(const json::value& cluster) {
  std::string line;
  if (const std::string unseen = text(cluster, "unseen_agents"); !unseen.empty() && unseen != "0") {
    line += "; " + plural(unseen, "agent") + " unreachable from Mesos, but the host is up";
  }
  if (const std::string silent = text(cluster, "silent_agents"); !silent.empty()) {
    line += "; the daemon cannot reach the Mesos agent on " + silent +
            " and uses task data from the master";
  }
  return line;
}

/// The network namespaces beside the node's own; empty: there are none, nor should be.
std::string namespaces_line(const json::value& lb) {
  constexpr std::size_t kMost = 3;
  const json::value* part = at(lb, "namespaces");
  if (part == nullptr || !part->is_object()) return {};
  const json::array& troubled = list(*part, "not_served");
  const double more = number(*part, "more");
  const std::string error = text(*part, "error");
  if (number(*part, "served") + number(*part, "opening") + more == 0 && troubled.empty() &&
      error.empty()) {
    return {};
  }
  std::string line = text(*part, "served") + " served";
  if (number(*part, "opening") > 0) line += ", " + text(*part, "opening") + " being set up";
  std::size_t named = 0;
  for (const json::value& one : troubled) {
    if (++named > kMost) break;
    line += "; cannot serve " + text(one, "where") + ": " + text(one, "why");
  }
  const auto rest = static_cast<std::size_t>(more) + troubled.size() - std::min(named, kMost);
  if (rest > 0 && troubled.size() + static_cast<std::size_t>(more) > kMost) {
    line += "; " + std::to_string(rest) + " more not served";
  }
  return with_error(line, error);
}

/// How this node hears of Mesos, and when it last did; empty: from another node only.
std::string news(const json::value& source) {
  const std::string age = span(source, "last_event_seconds");
  if (!age.empty()) {
    const std::string master = text(source, "master");
    const std::string why = text(source, "polls_because");
    return text(source, "state") + (master.empty() ? "" : ' ' + master) +
           (why.empty() ? "" : " (" + why + ")") + ", last event " + age + " ago";
  }
  return text(source, "source").starts_with("node ") ? "" : "no response from any master yet";
}

std::string show_status(const json::value& status) {
  const json::value none = json::object{};
  const auto part = [&](std::string_view key) -> const json::value& {
    const json::value* found = at(status, key);
    return found == nullptr ? none : *found;
  };
  const json::value& source = part("observation");
  const json::value& cluster = part("cluster");
  const json::value& lb = part("lb");
  const json::value& dns = part("dns");
  const std::string held = text(cluster, "held_tasks");
  const double age = number(cluster, "age_seconds");  // a quiet master is heard every 15 s
  Rows rows{{"muster", text(status, "version") + ", up " + span(status, "uptime_seconds")}};
  rows.push_back({"ready", is_true(status, "ready") ? "yes" : "no: " + text(status, "not_ready")});
  const std::string addresses = text(part("node"), "addresses");
  rows.push_back(
      {"node", addresses.empty() ? "no route to other nodes; set node.address" : addresses});
  rows.push_back({"source", text(source, "source") + ": " + text(source, "reason")});
  if (std::string line = news(source); !line.empty()) {
    rows.push_back({"mesos", with_error(line, text(source, "last_error"))});
  }
  if (std::string agent = told_by(part("agent")); !agent.empty()) {
    rows.push_back({"agent", std::move(agent)});
  }
  if (std::string line = marathon_line(part("marathon")); !line.empty()) {
    rows.push_back({"marathon", std::move(line)});
  }
  if (const json::value& gossip = part("gossip"); is_true(gossip, "enabled")) {
    const std::string never = text(gossip, "never_publishes");
    const std::string line = text(gossip, "role") + ", " + text(gossip, "members_alive") + " of " +
                             text(gossip, "members_known") + " members alive" +
                             (never.empty() ? "" : "; cannot become publisher: " + never);
    rows.push_back({"gossip", with_error(line, text(gossip, "last_error"))});
  }
  rows.push_back({"cluster", plural(text(cluster, "tasks"), "task") + ", " +
                                 plural(text(cluster, "agents"), "agent") + ", " +
                                 plural(text(cluster, "frameworks"), "framework") +
                                 (is_true(cluster, "recovering") ? ", master recovering" : "") +
                                 (held.empty() || held == "0" ? "" : ", " + held + " tasks held") +
                                 (age < kOld ? "" : ", stale: last updated " + span(age) + " ago") +
                                 lost_agents(cluster)});
  rows.push_back({"lb", balancer_line(lb)});
  if (std::string line = namespaces_line(lb); !line.empty()) {
    rows.push_back({"namespaces", std::move(line)});
  }
  const bool answers = text(dns, "listen") != "off";
  rows.push_back({"dns", answers ? with_error(text(dns, "listen") + ", " + text(dns, "names") +
                                                  " names, " + text(dns, "records") +
                                                  " records, serial " + text(dns, "serial"),
                                              text(dns, "last_error"))
                                 : "off"});
  const std::string problems = show_problems(status);
  return problems + (problems.empty() ? "" : "\n") + table(rows);
}

bool is_ready(const json::value& status) {
  return is_true(status, "ready");
}

bool is_well(const json::value& status) {
  return is_ready(status) && list(status, "problems").empty();
}

}  // namespace

int status(const Target& target) {
  return ask(target, "/v1/status", show_status, is_well);
}
int ready(const Target& target) {
  return ask(target, "/v1/status", show_status, is_ready);
}
int vips(const Target& target) {
  return ask_cluster(target, "/v1/vips", show_vips);
}
int tasks(const Target& target, const std::string& app) {
  if (marathon_task_name(app).empty()) return ask_cluster(target, "/v1/tasks", show_tasks);
  const auto found = ask_daemon(target, "/v1/tasks?app=" + escaped(app));
  if (!found) return complain(target, found.error());
  if (target.json) print_json(*found);
  if (items(*found).empty()) {
    const std::string unknown = not_known_yet(target);
    if (!unknown.empty()) return complain(unknown, kTrouble);
    return complain("no task named \"" + app + "\"; run `muster tasks` to list all tasks");
  }
  if (!target.json) print(show_tasks(*found));
  return kGood;
}
int changes(const Target& target) {
  return ask(target, "/v1/changes", show_changes);
}

int members(const Target& target) {
  const auto answer = ask_daemon(target, "/v1/nodes");
  if (!answer && answer.error().status != 404) return complain(answer.error().line);
  if (!answer || list(*answer, "nodes").empty()) {
    return complain(
        "cannot list members: gossip is not enabled on this node; add a [gossip] section to its "
        "configuration");
  }
  if (target.json) {
    print_json(*answer);
  } else {
    print(show_members(*answer));
  }
  return members_good(*answer) ? kGood : kTrouble;
}

int records(const Target& target, const std::string& part) {
  constexpr const char* kMost = "100000";
  return ask(target, "/v1/records?limit=" + std::string{kMost} + "&contains=" + escaped(part),
             show_records);
}

}  // namespace muster::cli
