// `muster calls`: the service map.

#include <algorithm>
#include <string>

#include "api/queries.hpp"
#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/show/connection_rate.hpp"
#include "cli/show/diagnosis.hpp"
#include "cli/table.hpp"

namespace muster::cli {
namespace {

constexpr std::size_t kMaxNodesPerCall = 3;

std::string describe_caller(const api::Call& call) {
  if (call.kind == "edge") return "external client (ingress)";
  if (call.kind == "denied" || call.kind == "audited") return call.from + " (" + call.kind + ')';
  if (call.kind == "process")
    return call.from.empty() ? "unknown process" : call.from + " (process)";
  return call.kind == "address" ? call.from + " (address)" : call.from;
}

std::vector<std::string> call_row(const std::string& peer, const api::Call& call) {
  return {peer,
          call.to,
          std::to_string(call.open),
          format_rate(call.per_second),
          some_of(call.nodes, kMaxNodesPerCall),
          call.failed_per_second > 0 ? format_rate(call.failed_per_second) + "/s" : ""};
}

std::string show_all_calls(const api::Calls& map) {
  Rows rows{{"CALLER", "TARGET", "VIP", "OPEN", "PER SECOND", "NODES", "FAILING"}};
  for (const api::Call& call : map.calls) {
    auto& row = rows.emplace_back(call_row(describe_caller(call), call));
    row.insert(row.begin() + 1, join(call.apps));
  }
  return map.calls.empty() ? "no active connections to any VIP\n" : table(rows);
}

std::string show_calls_of_app(const api::Calls& map) {
  const auto is_selected = [&map](const std::string& app) {
    return std::ranges::count(*map.apps, app) > 0;
  };
  const std::string name = join(*map.apps);
  Rows callers{{"CALLERS OF " + name, "VIP", "OPEN", "PER SECOND", "NODES", "FAILING"}};
  Rows dependencies{{"DEPENDENCIES OF " + name, "VIP", "OPEN", "PER SECOND", "NODES", "FAILING"}};
  for (const api::Call& call : map.calls) {
    // An app that calls itself appears in both tables.
    const bool outgoing = is_selected(call.from);
    if (outgoing) dependencies.push_back(call_row(join(call.apps), call));
    if (!outgoing || std::ranges::any_of(call.apps, is_selected)) {
      callers.push_back(call_row(describe_caller(call), call));
    }
  }
  std::string out;
  for (const api::CalledVip& vip : *map.vips) {
    if (vip.serves) continue;
    out += printable(vip.vip) + " has no healthy backend and refuses connections\n\n";
  }
  const auto table_or_notice = [&name](const Rows& rows, const std::string& direction) {
    if (rows.size() > 1) return table(rows);
    return "no active VIP connections " + direction + ' ' + printable(name) + '\n';
  };
  return out + table_or_notice(callers, "to") + '\n' + table_or_notice(dependencies, "from");
}

/// Returns the reasons why the map is incomplete, or an empty string.
std::string show_omissions(const api::Calls& map) {
  std::string lines;
  for (const api::UnreachableNode& node : map.unheard) {
    lines += "incomplete: " + printable(node.node) + ' ' + printable(node.why) + '\n';
  }
  if (map.more > 0) {
    lines += "incomplete: " + std::to_string(map.more) +
             " connections from the least busy callers are omitted\n";
  }
  return lines.empty() ? lines : '\n' + lines;
}

api::Calls with_app_ids(api::Calls map, const Target& target) {
  std::vector<std::string*> names;
  for (api::Call& call : map.calls) {
    if (call.kind != "process" && call.kind != "edge") names.push_back(&call.from);
    for (std::string& app : call.apps) names.push_back(&app);
  }
  api::Strings selected = *map.apps;
  for (std::string& app : selected) names.push_back(&app);
  replace_with_app_ids(target, names);
  map.apps = std::move(selected);
  return map;
}

}  // namespace

int calls(const Target& target, const std::string& name) {
  const auto response =
      ask_daemon(target, "/v1/calls" + (name.empty() ? "" : "?app=" + escaped(name)));
  if (!response && response.error().status == kHttpNotFound) return complain(response.error().said);
  if (!response) return complain(target, response.error());
  if (target.json) {
    print_json(*response);
  } else {
    const auto map = with_app_ids(api::from_json<api::Calls>(*response), target);
    print((name.empty() ? show_all_calls(map) : show_calls_of_app(map)) + show_omissions(map));
  }
  return kGood;
}

}  // namespace muster::cli
