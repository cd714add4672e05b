#include "daemon/policy/closed_containers.hpp"

#include <set>
#include <utility>

#include "base/problems.hpp"
#include "base/task_identity.hpp"
#include "base/task_label_networks.hpp"
#include "base/text.hpp"
#include "daemon/health/health.hpp"
#include "network/core/addresses.hpp"

namespace muster::daemon {
namespace {

std::optional<ClosedContainer> closed_by_labels(const LocalPolicy& local,
                                                const network::ContainerFile& file) {
  const auto closed = [&file](std::string cause, std::string fix) {
    return ClosedContainer{file.address, std::move(cause), std::move(fix)};
  };
  const ContainerIndex::Container* const reported = local.index.find(file.address);
  if (reported != nullptr && reported->has_conflict && !reported->host_down) {
    return closed(
        "another task at " + file.address.to_string() + " has conflicting policy labels",
        "give the containers of a pod one MUSTER_GROUP, or kill the task that no longer runs");
  }
  if (file.group.empty()) return std::nullopt;
  if (const std::string_view label = unknown_label_of(file.group); !label.empty()) {
    return closed("its unknown label " + in_quotes(label) + " may be a misspelled policy label",
                  "correct or remove the label");
  }
  if (!network::has_labels_in_doubt(file)) {
    const bool lacks_group = file.group == network::kClosedGroup;
    const auto policy = network::parse_policy(lacks_group ? "" : file.group, file.allow);
    if (policy) return std::nullopt;
    return closed("it has an " + policy.error(), "correct the label");
  }
  const bool is_docker = file.container == network::kDockerContainer;
  // After each exit of a container, its free address is closed until Mesos reports the exit.
  if (is_docker && !network::may_have_container(local.docker_links, file.address))
    return std::nullopt;
  if (is_docker && !network::may_exist(file, local.docker_links)) {
    return closed(file.address.to_string() +
                      " has a new network interface, for which Mesos has reported no new task",
                  "restart the task");
  }
  return closed("no task at " + file.address.to_string() + " has a valid MUSTER_GROUP",
                "check the labels, and restart the task");
}

}  // namespace

std::optional<ClosedContainer> find_closed_container(const LocalPolicy& local,
                                                     const IpAddress& address) {
  if (const auto* file = local.find_container(address)) return closed_by_labels(local, *file);
  // DEL also removes the file before the link, but the task has ended by then.
  if (!local.closed_without_file.contains(address) || local.index.running_tasks(address).empty())
    return std::nullopt;
  return ClosedContainer{address,
                         "its file " + network::container_interface(network::embedded_v4(address)) +
                             " in the state directory is missing or damaged",
                         "restart the task"};
}

std::vector<ClosedContainer> closed_containers(const LocalPolicy& local) {
  std::vector<ClosedContainer> all;
  for (const network::ContainerFile& file : *local.containers) {
    if (auto closed = closed_by_labels(local, file)) all.push_back(*std::move(closed));
  }
  for (const IpAddress& address : local.closed_without_file) {
    if (address.is_v6()) continue;  // the container also has an IPv4 address
    if (auto closed = find_closed_container(local, address)) all.push_back(*std::move(closed));
  }
  return all;
}

std::vector<std::string> describe_closed_containers(const LocalPolicy& local) {
  const char* const state =
      local.enforces({}) ? " is closed, because " : " would be closed in mode enforce, because ";
  std::set<std::string> messages;
  for (const ClosedContainer& closed : closed_containers(local)) {
    const std::string explanation = state + closed.cause + "; " + closed.fix;
    const auto tasks = local.index.running_tasks(closed.address);
    for (const Task* task : tasks) messages.insert("app " + app_id_of(*task) + explanation);
    if (tasks.empty()) messages.insert("container " + closed.address.to_string() + explanation);
  }
  return {messages.begin(), messages.end()};
}

std::string describe_held_containers(const LocalPolicy& local) {
  std::vector<std::string> addresses;
  addresses.reserve(local.denied_while_held.size());
  for (const IpAddress& address : local.denied_while_held) addresses.push_back(address.to_string());
  if (addresses.empty() || !local.enforces({})) return {};
  const std::set<std::string> apps = local.index.waiting_apps();
  const std::string failure =
      "the new containers at " + some_of(addresses, kMaxListed) + " deny their callers, because ";
  if (apps.empty()) {
    return failure +
           "they may have policy labels, and this node has no recent state from Mesos; "
           "restore its connection to the master or the publisher";
  }
  return failure + "they may belong to " +
         some_of(std::vector<std::string>{apps.begin(), apps.end()}, kMaxListed) +
         ", whose policy labels apply once Mesos reports the task as running; check its launch";
}

}  // namespace muster::daemon
