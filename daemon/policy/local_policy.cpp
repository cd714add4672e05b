#include "daemon/policy/local_policy.hpp"

#include <algorithm>
#include <set>
#include <tuple>

#include "base/policy_labels.hpp"
#include "network/io/policy_connections.hpp"

namespace muster::daemon {
namespace {

/// The list of container files lags behind the task records.
constexpr Duration kContainerListLag{3'000};

network::Caller caller_at(const LocalPolicy& local, const IpAddress& address) {
  std::string group;
  if (const network::ContainerFile* file = local.find_container(address)) {
    group = file->group;
  } else if (const auto* container = local.index.find(address)) {
    group = container->group;
  }
  return network::identify_caller(local.settings, address, std::move(group));
}

struct LocalDestination {
  const network::ContainerFile* container;
  Port port;
  bool is_host_port;
};

std::optional<LocalDestination> resolve_destination(const LocalPolicy& local, const Endpoint& to,
                                                    Protocol protocol) {
  if (const auto* file = local.find_container(to.address)) return {{file, to.port, false}};
  if (!local.settings.own.contains(to.address)) return std::nullopt;
  for (const network::ContainerFile& file : *local.containers) {
    for (const network::HostPort& port : file.ports) {
      if (port.port == to.port && port.protocol == protocol) {
        return {{&file, port.container_port, true}};
      }
    }
  }
  return std::nullopt;
}

/// Returns the source address with which the caller's packets arrive.
std::optional<IpAddress> arriving_source(const LocalPolicy& local, const VerdictRequest& request,
                                         const Endpoint& to, bool is_host_port) {
  const network::NodeFile& node = local.settings.node;
  std::optional<IpAddress> source;
  for (const IpAddress& address : request.addresses) {
    const network::NodeNetwork* const network = network::network_of(node, address);
    if (network == nullptr || address.family() != to.address.family()) continue;
    if (!source || network == network::network_of(node, to.address)) source = address;
  }
  // A connection to another node's host port is masqueraded.
  if (source && (!is_host_port || local.find_container(*source) != nullptr)) return source;
  for (const IpAddress& address : request.agent_addresses) {
    if (address.family() == to.address.family()) return address;
  }
  if (request.agent_addresses.empty()) return std::nullopt;
  return request.agent_addresses.front();
}

std::string denial_reason(const LocalPolicy& local, const network::Policy& policy,
                          const network::Caller& caller) {
  std::string who = "a caller without a group";
  if (!caller.group.empty()) {
    who = "group " + caller.group;
  } else if (caller.is_node) {
    who = "node " + caller.address.to_string() + " (@nodes)";
  } else if (network::is_overlay_address(local.settings.node, caller.address) &&
             local.index.find(caller.address) == nullptr) {
    who = "a container that its node does not know yet";
  }
  return std::string{kGroupLabel} + '=' + policy.group + " and " + std::string{kAllowLabel} +
         "=\"" + allow_label(policy) + "\" do not allow " + who + " on this port";
}

}  // namespace

const network::ContainerFile* LocalPolicy::find_container(const IpAddress& address) const {
  const auto found = std::ranges::find_if(*containers, [&address](const auto& file) {
    return file.address == address || file.address6 == address;
  });
  return found == containers->end() ? nullptr : &*found;
}

std::string LocalPolicy::app_at(const IpAddress& address) const {
  const ContainerIndex::Container* const container = index.find(address);
  return container == nullptr ? address.to_string() : container->app;
}

std::vector<api::PolicyApp> LocalPolicy::apps() const {
  std::map<std::tuple<std::string, std::string, std::string>, api::PolicyApp> rows;
  for (const network::ContainerFile& file : *containers) {
    const auto policy = policy_of(file);
    if (!policy) continue;
    const api::PolicyApp row{app_at(file.address), file.group, file.allow, enforces(*policy), 0};
    ++rows.try_emplace({row.app, row.group, row.allow}, row).first->second.containers;
  }
  std::vector<api::PolicyApp> list;
  list.reserve(rows.size());
  for (auto& entry : rows) list.push_back(std::move(entry.second));
  return list;
}

std::optional<api::PolicyDenial> LocalPolicy::describe(const network::Denial& denial) const {
  const network::ContainerFile* const server = find_container(denial.destination.address);
  const auto policy = server == nullptr ? std::nullopt : policy_of(*server);
  if (!policy) return std::nullopt;
  const network::Caller caller = caller_at(*this, denial.source);
  const Port port = denial.destination.port;
  if (allowed_by(*policy, settings.node.policy_always, caller, denial.protocol, port)) {
    return std::nullopt;
  }
  std::string source = caller.group;
  if (caller.is_node) {
    source = caller.is_edge ? network::kAllowEdge : network::kAllowNodes;
  } else if (!network::is_overlay_address(settings.node, denial.source)) {
    source = Prefix::whole(denial.source).to_string();
  }
  return api::PolicyDenial{.from = app_at(denial.source),
                           .source = std::move(source),
                           .to = app_at(server->address),
                           .port = port.number(),
                           .protocol = std::string{to_string(denial.protocol)},
                           .enforced = enforces(*policy)};
}

std::vector<api::PolicyVerdict> LocalPolicy::verdicts(const VerdictRequest& request) const {
  std::vector<api::PolicyVerdict> list;
  for (const Endpoint& to : request.destinations) {
    const auto destination = resolve_destination(*this, to, request.protocol);
    if (!destination) continue;
    const auto source = arriving_source(*this, request, to, destination->is_host_port);
    if (!source) continue;
    api::PolicyVerdict& verdict = list.emplace_back(api::PolicyVerdict{
        to_string(to), source->to_string(), "open", "the container has no MUSTER_GROUP"});
    const auto policy = policy_of(*destination->container);
    if (!policy) continue;
    const network::Caller caller = caller_at(*this, *source);
    const auto label = allowed_by(*policy, settings.node.policy_always, caller, request.protocol,
                                  destination->port);
    verdict.verdict = label ? "allowed" : enforces(*policy) ? "denied" : "audited";
    verdict.reason = label ? *label : denial_reason(*this, *policy, caller);
  }
  return list;
}

std::vector<std::string> LocalPolicy::unprotected_apps(TimePoint now) const {
  std::set<std::string> messages;
  for (const auto& [key, labeled] : index.labeled_local_tasks()) {
    const Task& task = *labeled.task;
    if (now - labeled.since < kContainerListLag) continue;
    const auto open = std::ranges::find_if(task.addresses, [this](const IpAddress& address) {
      const network::ContainerFile* const file = find_container(address);
      return file == nullptr || file->group.empty();
    });
    if (open == task.addresses.end() && !task.addresses.empty()) continue;
    const bool has_file = open != task.addresses.end() && find_container(*open) != nullptr;
    const char* const cause =
        task.edge_labels->contains(group_key(""))
            ? "its policy labels are on the app; move them to its network"
        : has_file ? "one of its networks has no valid MUSTER_GROUP, or it started before the "
                     "node's upgrade; check its labels and restart it"
                   : "muster-cni did not attach it; use the Mesos containerizer and an overlay "
                     "network";
    messages.insert("app " + task.name + " is not protected: " + cause);
  }
  return {messages.begin(), messages.end()};
}

std::vector<std::string> LocalPolicy::unknown_groups() const {
  std::set<std::string> local_groups;
  for (const network::ContainerFile& file : *containers) local_groups.insert(file.group);
  std::set<std::string> messages;
  for (const network::ContainerFile& file : *containers) {
    const auto policy = policy_of(file);
    if (!policy) continue;
    for (const network::AllowEntry& entry : policy->allow) {
      if (!entry.is_group() || index.has_group(entry.name) || local_groups.contains(entry.name)) {
        continue;
      }
      messages.insert("app " + app_at(file.address) + " allows the unknown group " + entry.name +
                      ": no running task has this MUSTER_GROUP; check the spelling");
    }
  }
  return {messages.begin(), messages.end()};
}

}  // namespace muster::daemon
