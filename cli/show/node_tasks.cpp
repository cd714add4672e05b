#include "cli/show/node_tasks.hpp"

#include <algorithm>

#include "api/status.hpp"

namespace muster::cli {
namespace {

bool is_member_address(const Target& target, const IpAddress& address) {
  const auto has_address = [&address](const std::string& text) {
    const auto endpoint = Endpoint::parse(text);
    return endpoint && endpoint->address == address;
  };
  for (const api::Node& node : fetch_or_empty<api::Nodes>(target, "/v1/nodes").nodes) {
    if (has_address(node.agent.value_or("")) || std::ranges::any_of(node.endpoints, has_address)) {
      return true;
    }
  }
  // Without gossip, the list of members is empty.
  const auto status = fetch_or_empty<api::Status>(target, "/v1/status");
  return std::ranges::count(status.node.addresses, address.to_string()) > 0;
}

}  // namespace

Result<api::Tasks, AskError> fetch_node_tasks(const Target& target, const std::string& node) {
  const auto address = IpAddress::parse(node);
  const std::string wanted = address ? address->to_string() : node;
  const auto response = ask_daemon(target, "/v1/tasks?node=" + escaped(wanted));
  if (!response) return response.error();
  auto tasks = api::from_json<api::Tasks>(*response);
  // The filter is applied again, because an unfiltered response would drain the whole cluster.
  std::erase_if(tasks, [&wanted](const api::Task& task) {
    return task.agent_id != wanted && std::ranges::count(task.agent_addresses, wanted) == 0;
  });
  if (!tasks.empty()) return tasks;
  if (std::string unknown = not_known_yet(target); !unknown.empty()) {
    return AskError{std::move(unknown)};
  }
  if (address && is_member_address(target, *address)) return tasks;
  return AskError{"no task runs on " + node +
                  ", and no member has that address; use an address from the column AGENT of "
                  "`muster tasks`"};
}

}  // namespace muster::cli
