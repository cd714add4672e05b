#include <boost/json.hpp>

#include "cli/ask.hpp"
#include "cli/commands.hpp"
#include "cli/table.hpp"

namespace muster::cli {
namespace {

namespace json = boost::json;

std::string state_of_node(const json::value& node, const std::string& own) {
  if (is_true(node, "host_down")) return "host down";
  if (is_true(node, "differs")) return "configured differently";
  if (text(node, "address") == own) return "this node";
  if (!is_true(node, "takes_part")) return "daemon unreachable; routes to its containers are kept";
  if (is_true(node, "unresponsive")) return "no response through the tunnel";
  const json::value* const full_sized = at(node, "full_sized");
  if (full_sized == nullptr || !full_sized->is_bool()) return "MTU probe pending";
  return full_sized->as_bool() ? "MTU verified" : "path MTU reduced";
}

std::string show_network(const json::value& network, const std::string& own) {
  const std::string subnet6 = text(network, "subnet6");
  std::string out = printable(text(network, "name") + "  " + text(network, "subnet") +
                              (subnet6.empty() ? "" : " and " + subnet6)) +
                    (is_true(network, "full") ? ", no free subnets" : "") + "\n\n";
  std::vector<std::vector<std::string>> rows{{"NODE", "SUBNETS", "USED", "MTU", "STATUS"}};
  for (const json::value& node : list(network, "nodes")) {
    const std::string mtu = number(node, "mtu") > 0 ? text(node, "mtu") : "";
    rows.push_back({text(node, "address"), text(node, "subnets"), text(node, "used"), mtu,
                    state_of_node(node, own)});
  }
  return out + table(rows);
}

std::string show_containers_to_restart(const json::value& response) {
  if (list(response, "restart").empty()) return {};
  std::vector<std::vector<std::string>> rows{{"ADDRESS", "CONTAINER", "STATUS"}};
  for (const json::value& one : list(response, "restart")) {
    rows.push_back(
        {text(one, "address"), text(one, "container"),
         is_true(one, "reachable") ? "in a previous range" : "unreachable from other nodes"});
  }
  return "\ncontainers to restart on this node\n\n" + table(rows);
}

}  // namespace

int networks(const Target& target) {
  const auto response = ask_daemon(target, "/v1/networks");
  if (!response) return complain(target, response.error());
  const bool none = list(*response, "networks").empty();
  if (target.json) {
    print_json(*response);
  } else if (none) {
    print(
        "no overlay network is configured on this node; add a [network.NAME] section to create "
        "one\n");
  } else {
    std::string out;
    for (const json::value& problem : list(*response, "problems")) {
      out += printable(std::string{problem.as_string()}) + '\n';
    }
    for (const json::value& network : list(*response, "networks")) {
      out += (out.empty() ? "" : "\n") + show_network(network, text(*response, "address"));
    }
    out += show_containers_to_restart(*response);
    const auto absent = [&](const char* key, const std::string& why) {
      const std::string nodes = text(*response, key);
      if (!nodes.empty()) out += '\n' + why + ": " + printable(nodes) + '\n';
    };
    absent("too_old", "nodes whose muster version does not support overlay networks");
    absent("without", "nodes with no overlay network configured");
    print(out);
  }
  return none || (is_true(*response, "works") && list(*response, "problems").empty()) ? kGood
                                                                                      : kTrouble;
}

}  // namespace muster::cli
