#include "cli/show/node_tasks.hpp"

#include <algorithm>
#include <ranges>
#include <vector>

#include "api/status.hpp"
#include "base/member.hpp"
#include "base/text.hpp"

namespace muster::cli {
namespace {

/// The daemon accepts 8 KB of headers, and counts the connections of 200 backends per request.
constexpr std::size_t kTasksPerRequest = 25;
/// If the tasks change during this many counts in a row, the result is incomplete.
constexpr int kMaxCountAttempts = 3;

void add_connections(api::Connections& sum, const api::Connections& part) {
  sum.open += part.open;
  sum.complete = sum.complete && part.complete;
  sum.backends.append_range(part.backends);
  sum.receiving.append_range(part.receiving);
  for (const api::NodeConnections& node : part.nodes) {
    const auto known = std::ranges::find(sum.nodes, node.address, &api::NodeConnections::address);
    if (known == sum.nodes.end()) {
      sum.nodes.push_back(node);
      continue;
    }
    known->open += node.open;
    if (known->why.empty()) known->why = node.why;
  }
}

/// Adds the tasks that receive connections as soon as they have started or passed a health check.
void add_undrained_tasks(const api::Tasks& tasks, std::vector<api::ReceivingTask>& receiving) {
  for (const api::Task& task : tasks) {
    if (task.exclusion != "none") continue;
    if (std::ranges::contains(receiving, task.id, &api::ReceivingTask::task)) continue;
    receiving.push_back({task.id, "it is not drained, and may become ready; run `muster drain`"});
  }
}

bool member_has_any(const api::Node& member, const std::set<std::string>& addresses) {
  const auto matches = [&addresses](const std::string& text) {
    const auto endpoint = Endpoint::parse(text);
    return endpoint && addresses.contains(endpoint->address.to_string());
  };
  return matches(member.agent.value_or("")) || std::ranges::any_of(member.endpoints, matches);
}

}  // namespace

Result<NodeTasks, AskError> NodeTaskReader::fetch(Duration limit) {
  const auto address = IpAddress::parse(node_);
  const std::string wanted = address ? address->to_string() : node_;
  const auto response = ask_daemon(target_, "/v1/tasks?node=" + escaped(wanted), limit);
  if (!response) return response.error();
  auto tasks = api::from_json<api::Tasks>(*response);
  // The filter is applied again, because an unfiltered response would drain the whole cluster.
  std::erase_if(tasks, [&wanted](const api::Task& task) {
    return task.agent_id != wanted && !std::ranges::contains(task.agent_addresses, wanted);
  });
  for (const api::Task& task : tasks) agent_addresses_.insert_range(task.agent_addresses);
  if (!tasks.empty()) return NodeTasks{std::move(tasks)};
  if (std::string unknown = not_known_yet(target_); !unknown.empty()) {
    return AskError{std::move(unknown)};
  }

  const auto listing = ask_daemon(target_, "/v1/nodes", limit);
  if (!listing) return listing.error();
  std::set<std::string> addresses = agent_addresses_;
  addresses.insert(wanted);
  auto members = api::from_json<api::Nodes>(*listing).nodes;
  std::erase_if(members, [&](const api::Node& one) { return !member_has_any(one, addresses); });
  if (!members.empty()) {
    const auto is_host_down = [](const api::Node& member) {
      return member.status == to_string(MemberStatus::host_down);
    };
    return NodeTasks{.tasks = {}, .is_unreachable = std::ranges::all_of(members, is_host_down)};
  }
  if (!agent_addresses_.empty()) return NodeTasks{};
  // Without gossip, the list of members is empty.
  const auto status = fetch_or_empty<api::Status>(target_, "/v1/status");
  if (std::ranges::contains(status.node.addresses, wanted)) return NodeTasks{};
  return AskError{"no task runs on " + node_ +
                  ", and no member has that address; use an address from the column AGENT of "
                  "`muster tasks`"};
}

int complain_about_unreachable_node(const std::string& node) {
  return complain(node +
                      " is unreachable, so its tasks cannot be drained and may return with it; "
                      "keep the host off, or repeat `muster drain` after it has returned",
                  kTrouble);
}

std::string connections_path(std::span<const std::string> tasks) {
  return "/v1/connections?task=" + escaped(join(tasks, ","));
}

bool is_idle(const api::Connections& connections) {
  return connections.complete && connections.open == 0 && connections.receiving.empty();
}

Result<api::Connections, AskError> NodeConnectionCounter::count(Duration limit) {
  auto listed = reader_.fetch(limit);
  for (int attempt = 0; attempt < kMaxCountAttempts; ++attempt) {
    if (!listed) return listed.error();
    is_unreachable_ = listed->is_unreachable;
    if (is_unreachable_) break;
    auto sum = count_with(listed->tasks, limit);
    if (sum ? !is_idle(*sum) : sum.error().status != kHttpNotFound) return sum;
    // A count can take seconds. During that time a task can start, or can end before the daemon has
    // recorded its ID.
    const api::Tasks before = std::exchange(listed, reader_.fetch(limit))->tasks;
    if (listed && std::ranges::equal(before, listed->tasks, {}, &api::Task::id, &api::Task::id)) {
      return sum;
    }
  }
  return api::Connections{};
}

Result<api::Connections, AskError> NodeConnectionCounter::count_with(const api::Tasks& current,
                                                                     Duration limit) {
  std::set<std::string> unique_ids = counted_;
  for (const api::Task& task : current) unique_ids.insert(task.id);
  const std::vector<std::string> ids{unique_ids.begin(), unique_ids.end()};
  api::Connections sum;
  sum.complete = true;
  for (const auto batch : std::views::chunk(ids, kTasksPerRequest)) {
    const auto response = ask_daemon(target_, connections_path(batch), limit);
    if (!response) return response.error();
    add_connections(sum, api::from_json<api::Connections>(*response));
    counted_.insert_range(batch);
  }
  add_undrained_tasks(current, sum.receiving);
  return sum;
}

}  // namespace muster::cli
