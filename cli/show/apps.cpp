// `muster apps`: the health of all apps.

#include <algorithm>
#include <array>
#include <set>
#include <unistd.h>

#include "api/app.hpp"
#include "api/status.hpp"
#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/show/diagnosis.hpp"
#include "cli/table.hpp"
#include "cli/terminal.hpp"

namespace muster::cli {
namespace {

constexpr std::size_t kMaxShownCallers = 3;
constexpr std::size_t kMinCauseWidth = 30;  // with less room, a cause goes below its row
/// The kinds of problem that affect all apps on this node, or its knowledge of them.
constexpr std::array<std::string_view, 8> kNodeWideProblems{
    "address", "kernel", "self_test", "dns", "cluster_conflict", "cut_off", "gossip", "state_old"};

bool is_caused_by_node(const api::Diagnosis& status) {
  return status.reason == "cut_off" || status.reason == "edge";
}

/// Lists each fault of a node once, however many apps it affects.
std::string show_node_faults(const api::Apps& apps, const api::Status& node, std::size_t columns) {
  std::string out;
  std::set<std::string> shown;  // kinds and causes
  for (const api::Problem& problem : node.problems) {
    if (std::ranges::count(kNodeWideProblems, problem.kind) == 0) continue;
    shown.insert(problem.kind);
    out += wrap("! ", printable(problem.text + " [" + problem.kind + ']'), columns);
  }
  for (const api::AppSummary& app : apps) {
    const api::Diagnosis& status = app.health.status;
    if (!is_caused_by_node(status) || shown.contains(status.reason)) continue;
    if (!shown.insert(status.cause).second) continue;
    out += wrap("! ", printable(describe_cause(status) + ". " + status.next_step), columns);
  }
  return out.empty() ? out : out + '\n';
}

std::string cause_cell(const api::AppHealth& health) {
  if (health.status.is_ok()) return {};
  if (is_caused_by_node(health.status)) return "see above [" + health.status.reason + ']';
  const std::string clients = describe_failed_clients(health, kMaxShownCallers);
  return printable(describe_cause(health.status) + (clients.empty() ? "" : "; ") + clients);
}

std::string show_app_table(const api::Apps& apps, std::size_t columns) {
  Rows rows{{"APP", "STATE", "USABLE", "FOR"}};
  api::Strings causes{"CAUSE"};
  for (const auto& [id, name, tasks, health] : apps) {
    rows.push_back({id, health.status.state,
                    std::to_string(health.usable) + " of " + std::to_string(health.wanted),
                    span(health.since_seconds)});
    causes.push_back(cause_cell(health));
  }
  const std::string cells = table(rows);
  const auto lines = split(cells, "\n");
  std::size_t indent = 0;
  for (const std::string_view line : lines) indent = std::max(indent, width(line) + 2);
  std::string out;
  for (std::size_t i = 0; i < lines.size(); ++i) {
    std::string line{lines[i]};
    if (!causes[i].empty() && indent + kMinCauseWidth <= columns) {
      out += wrap(line.append(indent - width(line), ' '), causes[i], columns);
    } else {
      out += line + '\n' + (i == 0 || causes[i].empty() ? "" : wrap("    ", causes[i], columns));
    }
  }
  return out;
}

std::string show_apps(api::Apps apps, const api::Status& node) {
  // The list has an entry for each name of an app.
  apps.erase(std::ranges::unique(apps, {}, &api::AppSummary::id).begin(), apps.end());
  std::ranges::stable_sort(apps, {}, [](const api::AppSummary& app) {
    const api::AppHealth& health = app.health;
    return std::array{!health.status.has_failed(), !health.since_seconds, health.status.is_ok()};
  });
  // In a pipe, each app has exactly one line.
  const std::size_t columns =
      isatty(STDOUT_FILENO) != 0 ? terminal_size().ws_col : std::string::npos;
  const std::string faults = show_node_faults(apps, node, columns);
  if (apps.empty()) return faults + "no apps\n";
  const bool has_fault = apps.front().health.since_seconds.has_value();
  return faults + show_app_table(apps, columns) +
         (has_fault ? "\nFor an app's details and next step, run `muster trace APP`.\n" : "");
}

}  // namespace

int apps(const Target& target) {
  const auto response = ask_daemon(target, "/v1/apps?nodes=all");
  if (!response) return complain(target, response.error());
  const auto all = api::from_json<api::Apps>(*response);
  if (target.json) {
    print_json(*response);
  } else {
    print(show_apps(all, fetch_or_empty<api::Status>(target, "/v1/status")));
  }
  const auto has_failed = [](const auto& app) { return app.health.status.has_failed(); };
  return std::ranges::any_of(all, has_failed) ? kTrouble : kGood;
}

}  // namespace muster::cli
