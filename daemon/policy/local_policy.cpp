#include "daemon/policy/local_policy.hpp"

#include <algorithm>
#include <set>
#include <tuple>

#include "base/policy_labels.hpp"
#include "base/problems.hpp"
#include "base/task_identity.hpp"
#include "base/task_label_networks.hpp"
#include "base/text.hpp"
#include "daemon/policy/closed_containers.hpp"
#include "daemon/policy/task_policy.hpp"
#include "network/core/addresses.hpp"
#include "network/core/docker_containers.hpp"
#include "network/io/policy/egress_filter.hpp"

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

/// Docker's IPv6 addresses do not contain the IPv4 address, so `address` may be IPv6 here. The
/// group must stay empty, because policy_of() would derive an interface name from that address.
network::ContainerFile unreported_docker_container(const IpAddress& address) {
  return {{}, std::string{network::kDockerContainer}, {}, address, {}, {}, {}};
}

/// Returns the local container at an address. Default deny also covers the Docker containers that
/// Mesos has not reported.
std::optional<network::ContainerFile> container_at(const LocalPolicy& local,
                                                   const IpAddress& address) {
  if (local.is_held(address)) {
    const network::ContainerFile* const file = local.find_container(address);
    network::ContainerFile held = file != nullptr ? *file : unreported_docker_container(address);
    held.is_held = true;
    return held;
  }
  if (const auto* file = local.find_container(address)) return *file;
  if (local.closed_without_file.contains(address)) {
    network::ContainerFile lost{{}, {}, {}, network::embedded_v4(address), {}, {}, {}};
    if (address.is_v6()) lost.address6 = address;
    lost.group = network::kClosedGroup;
    return lost;
  }
  const network::NodeFile& node = local.settings.node;
  if (!node.policy_default_deny || !network::is_in_own_subnet(node, address) ||
      network::is_plugin_address(node, address) || local.settings.own.contains(address)) {
    return std::nullopt;
  }
  return unreported_docker_container(address);
}

struct LocalDestination {
  network::ContainerFile container;
  Port port;

  Endpoint endpoint(Family family) const {
    const IpAddress& v4 = container.address;
    return {family == Family::v4 ? v4 : container.address6.value_or(v4), port};
  }
};

std::optional<LocalDestination> resolve_destination(const LocalPolicy& local, const Endpoint& to,
                                                    Protocol protocol) {
  if (const auto file = container_at(local, to.address)) return {{*file, to.port}};
  if (!local.settings.own.contains(to.address)) return std::nullopt;
  for (const network::ContainerFile& file : *local.containers) {
    for (const network::HostPort& port : file.ports) {
      if (port.port == to.port && port.protocol == protocol) return {{file, port.container_port}};
    }
  }
  for (const auto& [published, target, has_proxy] : local.docker_ports) {
    const auto& [address, port] = published.endpoint;
    if (published.protocol != protocol || port != to.port) continue;
    if (address != to.address && !address.is_unspecified()) continue;
    if (const auto file = container_at(local, target.address)) return {{*file, target.port}};
  }
  return std::nullopt;
}

bool is_proxied(const LocalPolicy& local, const IpAddress& address) {
  return std::ranges::any_of(local.docker_ports, [&address](const host::DockerPort& port) {
    return port.has_proxy && port.container.address == address;
  });
}

/// Returns the source address with which the caller's packets arrive. A container uses its first
/// network, unless it connects directly to an address in one of its other networks.
std::optional<IpAddress> arriving_source(const LocalPolicy& local, const VerdictRequest& request,
                                         const Endpoint& to) {
  const network::NodeFile& node = local.settings.node;
  std::optional<IpAddress> source;
  for (const IpAddress& address : request.addresses) {
    const network::NodeNetwork* const network = network::network_of(node, address);
    if (network == nullptr || address.family() != to.address.family()) continue;
    const bool is_direct = !request.vip && network == network::network_of(node, to.address);
    if (!source || is_direct) source = address;
  }
  if (source) return source;
  for (const IpAddress& address : request.agent_addresses) {
    if (address.family() == to.address.family()) return address;
  }
  if (request.agent_addresses.empty()) return std::nullopt;
  return request.agent_addresses.front();
}

std::string denial_reason(const LocalPolicy& local, const network::Policy& policy,
                          const network::Caller& caller) {
  if (policy.group.empty()) {
    return local.settings.node.policy_default_deny
               ? "the container has no MUSTER_GROUP, so it is closed by policy.default_deny"
               : "a new container is closed while it may belong to a task with policy labels";
  }
  const ContainerIndex::Container* const reported = local.index.find(caller.address);
  std::string who = "a caller without a group";
  if (caller.group == network::kClosedGroup || (reported != nullptr && reported->has_conflict)) {
    who = "a closed container";
  } else if (!caller.group.empty()) {
    who = "group " + caller.group;
  } else if (caller.is_node) {
    who = "node " + caller.address.to_string() + " (@nodes)";
  } else if (network::is_overlay_address(local.settings.node, caller.address) &&
             reported == nullptr) {
    who = "a container that its node does not know yet";
  }
  return std::string{kGroupLabel} + '=' + policy.group + " and " + std::string{kAllowLabel} +
         "=\"" + allow_label(policy) + "\" do not allow " + who + " on this port";
}

/// Returns true if the caller's node masquerades the connection to a host port of this node.
/// It can bypass the host port only for a container with a group, and not after a VIP's DNAT.
bool is_unidentified(const LocalPolicy& local, const VerdictRequest& request,
                     const network::Caller& caller, const Endpoint& to,
                     const network::ContainerFile& server) {
  const network::NodeFile& node = local.settings.node;
  return local.settings.own.contains(to.address) && (request.vip || server.group.empty()) &&
         !caller.is_node && network::is_overlay_address(node, caller.address) &&
         !network::is_in_own_subnet(node, caller.address);
}

/// Returns true if both addresses are on the same one of this node's Docker bridges.
bool is_neighbor(const LocalPolicy& local, const IpAddress& a, const IpAddress& b) {
  return std::ranges::any_of(network::docker_subnets(local.settings.node, a.family()),
                             [&](const Prefix& one) { return one.contains(a) && one.contains(b); });
}

/// Returns true if Docker leaves a connection to a host port to its userland proxy. It does so for
/// a neighbor on the same bridge, and for IPv6 unless it has a rule for that family.
bool uses_proxy(const LocalPolicy& local, const IpAddress& source, const Endpoint& to,
                const network::ContainerFile& server) {
  if (!local.settings.own.contains(to.address) || !is_proxied(local, server.address)) return false;
  if (to.address.is_v6() && !(server.address6 && is_proxied(local, *server.address6))) return true;
  return is_neighbor(local, network::embedded_v4(source), server.address);
}

/// Returns an empty string if the container's labels are in effect.
std::string closed_reason(const LocalPolicy& local, const network::ContainerFile& server) {
  if (server.group.empty() || network::parse_policy(server.group, server.allow)) return {};
  const auto closed = find_closed_container(local, server.address);
  return closed ? "the container is closed, because " + closed->cause + "; " + closed->fix
                : "the address is closed, because its container has exited";
}

/// Applies the labels of a local container.
api::PolicyVerdict label_verdict(const LocalPolicy& local, const VerdictRequest& request,
                                 const IpAddress& source, const Endpoint& to,
                                 const LocalDestination& destination) {
  const auto result = [&](const char* verdict, std::string reason) {
    return api::PolicyVerdict{to_string(to), source.to_string(), verdict, std::move(reason)};
  };
  const network::ContainerFile& server = destination.container;
  const auto policy = policy_of(local.settings.node, server);
  if (!policy) return result("open", "the container has no MUSTER_GROUP");
  if (!request.vip && uses_proxy(local, source, to, server)) {
    return result("open", "Docker's userland proxy bypasses the policy");
  }
  if (!request.vip && !local.filters_bridges && is_neighbor(local, source, to.address)) {
    return result("open", "the module br_netfilter is not loaded");
  }
  const char* const rejection = local.enforces(*policy) ? "denied" : "audited";
  const network::Caller caller = caller_at(local, source);
  const std::string closed = closed_reason(local, server);
  if (is_unidentified(local, request, caller, to, server)) {
    if (!closed.empty()) return result(rejection, closed);
    if (auto label =
            unidentified_allowed_by(*policy, request.protocol, {to.address, destination.port})) {
      return result("allowed", *std::move(label));
    }
    return result(rejection, policy->group.empty()
                                 ? denial_reason(local, *policy, caller)
                                 : "the VIP's backend is a host port, so the caller is "
                                   "unidentified; use the app's own VIP");
  }
  auto label = allowed_by(*policy, local.settings.node.policy_always, caller, request.protocol,
                          destination.port);
  if (!closed.empty()) {
    return label ? result("allowed", *label + ", but for other callers " + closed)
                 : result(rejection, closed);
  }
  return label ? result("allowed", *std::move(label))
               : result(rejection, denial_reason(local, *policy, caller));
}

/// Returns the policy that this node applies to connections to an address.
std::optional<network::Policy> applied_policy(const LocalPolicy& local, const IpAddress& address) {
  if (const auto file = container_at(local, address)) return policy_of(local.settings.node, *file);
  const ContainerIndex::Container* const container = local.index.find(address);
  if (container == nullptr || container->remote == nullptr) return std::nullopt;
  return container->remote->outside_policy;
}

/// The Mesos agent connects to its executors, on ports that their tasks do not declare.
bool is_undeclared_port(const LocalPolicy& local, const Endpoint& endpoint) {
  const ContainerIndex::Container* const container = local.index.find(endpoint.address);
  return container != nullptr && !container->declared_ports.empty() &&
         std::ranges::count(container->declared_ports, endpoint.port) == 0;
}

/// Returns the source in MUSTER_ALLOW that describes the caller, or an empty string.
std::string allow_source(const LocalPolicy& local, const network::Caller& caller) {
  if (caller.is_node)
    return std::string{caller.is_edge ? network::kAllowEdge : network::kAllowNodes};
  if (network::is_overlay_address(local.settings.node, caller.address)) return caller.group;
  return Prefix::whole(caller.address).to_string();
}

/// Returns the distinct groups that a local task has in its networks.
std::vector<std::string> groups_of(const LocalPolicy& local, const Task& task) {
  std::set<std::string> groups;
  for (const IpAddress& address : task.addresses) {
    const network::ContainerFile* const file = local.find_container(address);
    if (file != nullptr && !file->group.empty()) groups.insert(file->group);
  }
  return {groups.begin(), groups.end()};
}

/// Returns a message if network labels override the task's own labels, or else an empty string.
std::string task_label_error(const Task& task) {
  const network::TaskLabels own = task_labels_of(task);
  if (own == network::TaskLabels{} || !unknown_label_of(own.group).empty()) return {};
  const auto policy = network::parse_policy(own.group, own.allow);
  const std::string prefix = group_key("");
  for (const auto& [key, group] : *task.edge_labels) {
    if (!key.starts_with(prefix) || key == prefix) continue;
    const std::string network = key.substr(prefix.size());
    const auto allow = task.edge_labels->find(allow_key(network));
    if (allow == task.edge_labels->end()) continue;
    const auto effective = network::parse_policy(group, allow->second);
    if (policy && effective && *policy == *effective) continue;
    return "has different policy labels on the task and on its network " + in_quotes(network) +
           ", and only the network's apply; remove one pair";
  }
  return {};
}

}  // namespace

const network::ContainerFile* LocalPolicy::find_container(const IpAddress& address) const {
  const auto found = std::ranges::find_if(*containers, [&address](const auto& file) {
    return file.address == address || file.address6 == address;
  });
  return found == containers->end() ? nullptr : &*found;
}

bool LocalPolicy::is_held(const IpAddress& address) const {
  const network::ContainerFile* const file = find_container(address);
  if (settings.node.policy_default_deny || (file != nullptr && !file->group.empty())) return false;
  if (file != nullptr && file->is_held) return true;
  return !admitted.contains(address) && !settings.own.contains(address) &&
         std::ranges::any_of(network::held_docker_subnets(settings.node, address.family()),
                             [&address](const Prefix& subnet) { return subnet.contains(address); });
}

std::string LocalPolicy::app_at(const IpAddress& address) const {
  const ContainerIndex::Container* const container = index.find(address);
  return container == nullptr ? address.to_string() : container->app;
}

std::string LocalPolicy::app_id_at(const IpAddress& address) const {
  const ContainerIndex::Container* const container = index.find(address);
  return container == nullptr ? address.to_string() : container->app_id;
}

std::vector<api::PolicyApp> LocalPolicy::apps() const {
  std::map<std::tuple<std::string, std::string, std::string>, api::PolicyApp> rows;
  for (const network::ContainerFile& file : *containers) {
    const auto policy = policy_of(settings.node, file);
    if (!policy) continue;
    const api::PolicyApp row{app_at(file.address), file.group, file.allow, enforces(*policy), 0};
    ++rows.try_emplace({row.app, row.group, row.allow}, row).first->second.containers;
  }
  std::vector<api::PolicyApp> list;
  list.reserve(rows.size());
  for (auto& entry : rows) list.push_back(std::move(entry.second));
  return list;
}

std::vector<std::string> LocalPolicy::open_apps() const {
  std::set<std::string> names;
  for (const network::ContainerFile& file : *containers) {
    if (!policy_of(settings.node, file) || is_proxied(*this, file.address) ||
        (!filters_bridges && file.container == network::kDockerContainer)) {
      names.insert(app_at(file.address));
    }
  }
  return {names.begin(), names.end()};
}

std::optional<api::PolicyDenial> LocalPolicy::describe(const network::Denial& denial) const {
  using network::CallerKind;
  const Endpoint& to = denial.destination;
  const bool is_own_node = denial.kind == CallerKind::own_node;
  if (is_own_node && (settings.own.empty() || is_undeclared_port(*this, to))) return std::nullopt;
  network::Caller caller = caller_at(*this, is_own_node ? *settings.own.begin() : denial.source);
  caller.is_own_node = false;
  api::PolicyDenial row{.from = app_at(denial.source),
                        .source = allow_source(*this, caller),
                        .to = app_at(to.address),
                        .port = to.port.number(),
                        .protocol = std::string{to_string(denial.protocol)},
                        .enforced = settings.node.policy_mode == network::PolicyMode::enforce};
  const auto policy = applied_policy(*this, to.address);
  // A block may also match the address before DNAT, or any address of this node.
  const bool may_be_blocked =
      !caller.is_node && network::EgressFilter::applies_to(settings, denial.source);
  if (may_be_blocked && (!policy || find_container(to.address) == nullptr ||
                         network::EgressFilter{settings, {}}.find_block(
                             caller.group, {denial.protocol, to, to}) != nullptr)) {
    row.kind = "egress";
    return row;
  }
  if (!policy) return std::nullopt;
  row.enforced = enforces(*policy) && !is_own_node;
  if (denial.kind == CallerKind::unidentified) {
    row.source.clear();
    row.kind = "unidentified";
    return row;
  }
  if (allowed_by(*policy, settings.node.policy_always, caller, denial.protocol, to.port)) {
    return std::nullopt;
  }
  if (is_own_node) row.kind = "own_node";
  if (denial.kind == CallerKind::probe) row.kind = "probe";
  return row;
}

std::vector<api::PolicyVerdict> LocalPolicy::verdicts(const VerdictRequest& request) const {
  std::vector<api::PolicyVerdict> list;
  std::optional<network::EgressFilter> egress;
  for (const Endpoint& to : request.destinations) {
    const auto source = arriving_source(*this, request, to);
    if (!source) continue;
    if (!request.vip && *source == to.address && find_container(to.address) != nullptr) {
      list.push_back({to_string(to), source->to_string(), "allowed",
                      "the connection does not leave the container"});
      continue;
    }
    const auto destination = resolve_destination(*this, to, request.protocol);
    if (network::EgressFilter::applies_to(settings, *source)) {
      if (!egress) egress.emplace(settings, index.protected_remote_containers());
      const network::FlowDestination flow{
          request.protocol, request.vip.value_or(to),
          destination ? destination->endpoint(to.address.family()) : to};
      if (const auto* block = egress->find_block(caller_at(*this, *source).group, flow)) {
        list.push_back({to_string(to), source->to_string(), enforces({}) ? "denied" : "audited",
                        "policy.egress_deny entry " + to_string(*block)});
      }
    }
    if (destination) list.push_back(label_verdict(*this, request, *source, to, *destination));
  }
  return list;
}

std::vector<std::string> LocalPolicy::unprotected_apps(TimePoint now) const {
  std::set<std::string> messages;
  for (const network::ContainerFile& file : *containers) {
    if (!is_proxied(*this, file.address) || !policy_of(settings.node, file)) continue;
    messages.insert("app " + app_id_at(file.address) +
                    " is not protected: Docker's userland proxy exposes its host ports; " +
                    (settings.node.policy_auto ? "set policy.mode to enforce, " : "") +
                    "run `sudo muster docker install`, and restart Docker and the app");
  }
  for (const auto& [key, labeled] : index.labeled_local_tasks()) {
    const Task& task = *labeled.task;
    if (now - labeled.since < kContainerListLag) continue;
    if (const std::string error = task_label_error(task); !error.empty()) {
      messages.insert("app " + app_id_of(task) + ' ' + error);
    }
    if (const std::vector<std::string> groups = groups_of(*this, task); groups.size() > 1) {
      messages.insert("app " + app_id_of(task) + " has different groups in its networks (" +
                      join(groups) +
                      "), so its group as a caller depends on the path; use the same "
                      "MUSTER_GROUP in each network");
    }
    const auto open = std::ranges::find_if(task.addresses, [this](const IpAddress& address) {
      const network::ContainerFile* const file = find_container(address);
      return file == nullptr ? !closed_without_file.contains(address) : file->group.empty();
    });
    if (open == task.addresses.end() && !task.addresses.empty()) continue;
    const bool has_file = open != task.addresses.end() && find_container(*open) != nullptr;
    const char* const cause =
        !has_file ? "it has no address in an overlay network; attach it to one"
        : task.edge_labels->contains(group_key(""))
            ? "it has no MUSTER_GROUP; set the label"
            : "one of its networks has no valid MUSTER_GROUP, or it started before the "
              "node's upgrade; check its labels and restart it";
    messages.insert("app " + describe_labeled_app(task) + " is not protected: " + cause);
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
      messages.insert("app " + app_id_at(file.address) + " allows the unknown group " + entry.name +
                      ": no running task has this MUSTER_GROUP; check the spelling");
    }
  }
  return {messages.begin(), messages.end()};
}

}  // namespace muster::daemon
