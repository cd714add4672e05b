#include "network/io/policy/policy_table.hpp"

#include <algorithm>
#include <cerrno>
#include <iterator>
#include <ranges>

#include "base/io/nft/notifications.hpp"
#include "base/io/nft/tables.hpp"
#include "base/io/rtnetlink.hpp"
#include "network/core/addresses.hpp"
#include "network/core/new_containers.hpp"
#include "network/io/policy/policy_schema.hpp"
#include "network/io/rules_schema.hpp"

namespace muster::network {
namespace {

namespace schema = policy_schema;

using PolicyChains = std::map<std::string, Policy>;  // by chain name

std::vector<IpAddress> container_addresses(const ContainerFile& container) {
  std::vector<IpAddress> addresses{container.address};
  if (container.address6) addresses.push_back(*container.address6);
  return addresses;
}

bool uses_family(const NodeFile& node, Family family) {
  return std::ranges::count(families_in_use(node), family) > 0;
}

void add_member(const IpAddress& address, const std::string& group, PolicyContents& contents) {
  contents.sets[schema::kKnown].insert(address);
  if (!group.empty()) contents.sets[schema::group_set(group)].insert(address);
}

/// Adds the containers of other nodes to `remote`.
void find_remote_members(const NodeFile& node, const PolicyPeers& peers,
                         const PolicyContents& present, Family family, Memberships& remote) {
  for (const auto& [address, group] : peers.containers) {
    if (address.family() == family) remote.emplace(address, group);
  }
  if (peers.containers_complete) return;
  const auto known = present.sets.find(schema::kKnown);
  if (known == present.sets.end()) return;
  for (const IpAddress& address : known->second) {
    if (!is_plugin_address(node, address)) remote[address].clear();
  }
  for (const auto& [name, members] : present.sets) {
    if (!name.starts_with(schema::kGroupPrefix)) continue;
    for (const IpAddress& address : members) {
      if (is_plugin_address(node, address)) continue;
      remote[address] = name.substr(schema::kGroupPrefix.size());
    }
  }
}

/// Adds the elements of `present` that the peers lack, or have with another value, to
/// `unconfirmed`.
void add_remote_elements(const NodeFile& node, const PolicyPeers& peers, RemoteElements present,
                         Family family, PolicyContents& wanted, RemoteElements& unconfirmed) {
  const std::set<std::string> port_sets = schema::blocked_port_sets(node);
  std::erase_if(present, [&port_sets](const auto& entry) {  // of blocks that were removed
    const std::string& name = entry.first.first;
    return name.starts_with(schema::kBlockedPortsPrefix) && !port_sets.contains(name);
  });
  const std::vector<EgressBlock> blocks = egress_blocks(node);
  for (const auto& [address, container] : peers.protected_containers) {
    if (address.family() != family) continue;
    wanted.remote.merge(remote_elements(address, container, peers.nodes, blocks));
  }
  for (const auto& [element, value] : present) {
    const auto [entry, is_new] = wanted.remote.try_emplace(element, value);
    if (is_new || std::exchange(entry->second, value) != value) unconfirmed.emplace(element, value);
  }
  // Each distinct entry needs a set and a rule. The clients of further entries are denied.
  std::set<std::string> excess = schema::remote_allow_sets(wanted.remote);
  if (excess.size() <= kMaxGroups) return;
  excess.erase(excess.begin(), std::next(excess.begin(), kMaxGroups));
  std::erase_if(wanted.remote,
                [&](const auto& entry) { return excess.contains(entry.first.first); });
}

/// Fills the sets of node addresses, which includes one for each of `ranges`.
void add_nodes(const PolicyPeers& peers, const PolicyContents& present, Family family,
               const std::set<Prefix>& ranges, PolicyContents& wanted) {
  const auto add = [&](const std::string& name, const auto& addresses) {
    const auto [set, is_new] = wanted.sets.try_emplace(name);
    const auto old = present.sets.find(name);
    if (is_new && !peers.nodes_complete && old != present.sets.end()) set->second = old->second;
    for (const IpAddress& address : addresses) {
      if (address.family() == family) set->second.insert(address);
    }
  };
  std::vector<IpAddress> nodes;
  nodes.reserve(peers.nodes.size());
  for (const auto& entry : peers.nodes) nodes.push_back(entry.first);
  add(schema::kNodes, nodes);
  add(schema::kEdges, peers.edges);
  add(schema::kRelays, peers.relays);
  for (const Prefix& range : ranges) {
    std::vector<IpAddress> addresses;
    for (auto node = peers.nodes.lower_bound(range.address);
         node != peers.nodes.end() && range.contains(node->first); ++node) {
      addresses.insert(addresses.end(), node->second.begin(), node->second.end());
    }
    add(schema::range_set(range), addresses);
  }
}

std::set<Prefix> ranges_in_use(const NodeFile& node, const PolicyChains& chains) {
  const std::vector<Prefix> settings = schema::ranges_of(node);
  std::set<Prefix> ranges{settings.begin(), settings.end()};
  for (const auto& [name, policy] : chains) {
    for (const Prefix& range : schema::ranges_of(policy)) ranges.insert(range);
  }
  return ranges;
}

/// Returns the names of the sets that add_nodes() fills.
std::vector<std::string> node_sets(const std::set<Prefix>& ranges) {
  std::vector<std::string> names{schema::kNodes, schema::kEdges, schema::kRelays};
  for (const Prefix& range : ranges) names.push_back(schema::range_set(range));
  return names;
}

/// Reads the sets whose elements `peers` cannot replace.
Result<PolicyContents> read_kept_contents(netlink::Socket& socket, nft::SetDumps& dumps,
                                          Family family, const PolicyPeers& peers) {
  auto sets = list_policy_sets(socket, family);
  if (!sets) return sets.error();
  std::erase_if(*sets, [&peers](const std::string& name) {
    if (name == schema::kContainers) return false;
    const bool has_containers = name == schema::kKnown || name.starts_with(schema::kGroupPrefix) ||
                                name.starts_with(schema::kRemotePrefix);
    return has_containers ? peers.containers_complete : peers.nodes_complete;
  });
  return read_policy_contents(dumps, family, *sets);
}

std::vector<IpAddress> difference(const std::set<IpAddress>& all,
                                  const std::set<IpAddress>& except) {
  std::vector<IpAddress> rest;
  std::ranges::set_difference(all, except, std::back_inserter(rest));
  return rest;
}

/// Returns the protected containers that have a host port on a node whose addresses have changed.
RemoteChanges containers_on_changed_nodes(const PolicyPeers& peers, const NodeAddresses& previous) {
  NodeAddresses changed;
  std::ranges::set_symmetric_difference(previous, peers.nodes,
                                        std::inserter(changed, changed.end()));
  RemoteChanges containers;
  if (changed.empty()) return containers;
  const auto is_changed = [&](const RemoteHostPort& port) {
    return changed.contains(port.host.address);
  };
  for (const auto& [address, container] : peers.protected_containers) {
    if (std::ranges::any_of(container.host_ports, is_changed))
      containers.emplace(address, container);
  }
  return containers;
}

/// Commits the messages that `write` appends, if there are any.
template <class Write>
Result<void> commit_changes(netlink::Socket& socket, Write write) {
  netlink::Writer out;
  nft::begin_batch(out, socket.next_sequence());
  const std::size_t empty_size = out.size();
  if (const Result<void> done = write(out); !done) return done;
  return out.size() == empty_size ? Result<void>{} : nft::commit(socket, out);
}

/// Adds the local containers, and removes their addresses from `remote`.
PolicyChains add_local_containers(const NodeFile& node, const std::vector<ContainerFile>& files,
                                  Family family, PolicyContents& wanted, Memberships& remote) {
  PolicyChains chains;
  for (const ContainerFile& file : files) {
    const auto address = family == Family::v4 ? std::optional{file.address} : file.address6;
    if (!address) continue;
    remote.erase(*address);
    const auto policy = policy_of(node, file);
    add_member(*address, policy ? policy->group : std::string{}, wanted);
    // An unknown caller is dropped instead of refused, so it connects once the doubt has ended.
    if (has_labels_in_doubt(file)) wanted.sets[schema::kKnown].erase(*address);
    if (!policy) continue;
    const std::string chain = schema::chain_name(*policy);
    wanted.containers.emplace(*address, chain);
    chains.emplace(chain, *policy);
  }
  return chains;
}

void add_admitted(const NodeFile& node, const std::set<IpAddress>& admitted, Family family,
                  PolicyContents& wanted) {
  if (held_docker_subnets(node, family).empty()) return;
  std::set<IpAddress>& members = wanted.sets[schema::kAdmitted];
  for (const IpAddress& address : admitted) {
    if (address.family() == family) members.insert(address);
  }
}

nft::TableSpec table_spec(netlink::Socket& socket, const NodeFile& node, Family family,
                          const PolicyContents& wanted, const PolicyChains& chains) {
  const auto structure = [&, family](netlink::Writer& out) {
    schema::Writer writer{out, socket, family};
    writer.add_table(node, schema::remote_allow_sets(wanted.remote));
    for (const auto& [name, members] : wanted.sets) writer.add_set(name);
    for (const auto& [name, policy] : chains) writer.add_chain(policy);
  };
  const auto elements = [&, family](netlink::Writer& out) {
    schema::Writer writer{out, socket, family};
    for (const auto& [name, members] : wanted.sets) {
      writer.add_elements(name, {members.begin(), members.end()});
    }
    for (const auto& [address, chain] : wanted.containers) writer.protect(address, chain);
    writer.change_remote_elements(wanted.remote, false);
  };
  return {kPolicyTable, family, structure, elements};
}

}  // namespace

Result<PolicyTable> PolicyTable::open() {
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  if (!socket) return socket.error();
  auto routes = netlink::Socket::open(NETLINK_ROUTE);
  if (!routes) return routes.error();
  return PolicyTable{std::move(*socket), std::move(*routes)};
}

bool PolicyTable::exists() {
  const auto table = nft::read_table(socket_, Family::v4, kPolicyTable);
  return table && table->there;
}

bool PolicyTable::has_current_table(const NodeFile& node, Family family) {
  const auto table = nft::read_table(socket_, family, kPolicyTable);
  // Kernels before Linux 5.10 store no comment, and the table is then replaced every time.
  return table && table->there && table->flags == 0 && table->comment == schema::comment(node) &&
         has_policy_counter(socket_, family, schema::mode_marker(node.policy_mode)) &&
         count_policy_rules(socket_, family, schema::kForwardChain) > 0;
}

Result<void> PolicyTable::add(const NodeFile& node, const ContainerFile& container,
                              const StateDirectory& directory) {
  const UniqueFd lock = directory.lock_policy();
  const auto policy = policy_of(node, container);
  netlink::Writer out;
  nft::begin_batch(out, socket_.next_sequence());
  bool is_simple = true;  // the tables are in place, and have no trace of a previous container
  for (const IpAddress& address : container_addresses(container)) {
    const Family family = address.family();
    is_simple = is_simple && has_current_table(node, family) &&
                !find_policy_element(socket_, schema::kKnown, address) &&
                !find_policy_element(socket_, schema::kContainers, address);
    schema::Writer writer{out, socket_, family};
    writer.add_elements(schema::kKnown, {address});
    if (!policy) continue;
    const std::string chain = schema::chain_name(*policy);
    if (count_policy_rules(socket_, family, chain) != schema::rule_count(*policy, family)) {
      writer.add_chain(*policy);
    }
    if (!policy->group.empty()) writer.add_elements(schema::group_set(policy->group), {address});
    writer.protect(address, chain);
  }
  if (is_simple && nft::commit(socket_, out)) return {};
  const auto change = apply(node, {}, directory, nft::TableChange::table);
  return change ? Result<void>{} : change.error();
}

bool PolicyTable::protects(const NodeFile& node, const ContainerFile& container) {
  return !policy_of(node, container) ||
         std::ranges::all_of(container_addresses(container), [&](const IpAddress& address) {
           return has_current_table(node, address.family()) &&
                  find_policy_element(socket_, schema::kContainers, address).has_value();
         });
}

/// A container stays closed as long as its link exists, even if its file is lost.
void PolicyTable::keep_closed_without_file(const PolicyContents& present, PolicyContents& wanted) {
  for (const auto& [address, chain] : present.containers) {
    if (wanted.sets[schema::kKnown].contains(address) || wanted.containers.contains(address))
      continue;
    const auto link = rtnl::find_link(routes_, container_interface(embedded_v4(address)));
    if (link && !*link) continue;
    wanted.containers.emplace(address, schema::kDenyChain);
    closed_without_file_.insert(address);
  }
}

Result<nft::TableChange> PolicyTable::apply(const NodeFile& node, const PolicyPeers& peers,
                                            const StateDirectory& directory,
                                            nft::TableChange limit) {
  // In this order, an admitted container is never seen without its labels.
  const std::set<IpAddress> admitted = admitted_docker_addresses(directory.admitted_containers());
  const std::vector<ContainerFile> files = directory.containers_with_task_labels();
  auto largest = nft::TableChange::none;
  Memberships all_remote;
  closed_without_file_.clear();
  unconfirmed_members_.clear();
  unconfirmed_elements_.clear();
  for (const Family family : {Family::v4, Family::v6}) {
    nft::SetDumps dumps{socket_, family, kPolicyTable};
    auto present = read_kept_contents(socket_, dumps, family, peers);
    if (!present) return present.error();
    PolicyContents wanted;
    Memberships remote;
    wanted.sets.try_emplace(schema::kKnown);
    find_remote_members(node, peers, *present, family, remote);
    const PolicyChains chains = add_local_containers(node, files, family, wanted, remote);
    keep_closed_without_file(*present, wanted);
    add_admitted(node, admitted, family, wanted);
    for (const auto& [address, group] : remote) {
      add_member(address, group, wanted);
      if (peers.containers_complete) continue;
      const auto peer = peers.containers.find(address);
      if (peer == peers.containers.end() || peer->second != group)
        unconfirmed_members_.insert(address);
    }
    add_nodes(peers, *present, family, ranges_in_use(node, chains), wanted);
    add_remote_elements(node, peers, std::move(present->remote), family, wanted,
                        unconfirmed_elements_);
    nft::TableSpec spec{kPolicyTable, family};
    if (uses_family(node, family)) {
      spec = table_spec(socket_, node, family, wanted, chains);
      all_remote.merge(remote);
    }
    const bool changes_mode =
        limit != nft::TableChange::none && uses_family(node, family) &&
        !has_policy_counter(socket_, family, schema::mode_marker(node.policy_mode));
    auto change = nft::reconcile_table(socket_, spec, limit, dumps);
    if (!change) return change;
    // The records do not say whether their packets were denied or only audited.
    for (std::size_t kind = 0; changes_mode && kind < schema::kCallerSets.size(); ++kind) {
      if (const auto done = forget_callers(family, static_cast<CallerKind>(kind)); !done)
        return done.error();
    }
    largest = std::max(largest, *change);
  }
  remote_ = std::move(all_remote);
  return largest;
}

Result<nft::TableChange> PolicyTable::reconcile(const NodeFile& node, const PolicyPeers& peers,
                                                const StateDirectory& directory,
                                                bool expects_change) {
  // The lock delays container launches, so it is not taken for a mere check.
  if (!expects_change && has_current_table(node, Family::v4)) {
    auto needed = apply(node, peers, directory, nft::TableChange::none);
    if (needed && *needed == nft::TableChange::none) return needed;
  }
  const UniqueFd lock = directory.lock_policy();
  return apply(node, peers, directory, nft::TableChange::table);
}

void PolicyTable::update_remote_elements(netlink::Writer& out, const NodeFile& node, Family family,
                                         const PolicyPeers& peers, const RemoteChanges& previous,
                                         const NodeAddresses& previous_nodes) {
  const std::vector<EgressBlock> blocks = egress_blocks(node);
  RemoteElements removed;
  RemoteElements added;
  for (const auto& [address, before] : previous) {
    if (address.family() != family) continue;
    if (before) removed.merge(remote_elements(address, *before, previous_nodes, blocks));
    const auto after = peers.protected_containers.find(address);
    if (after == peers.protected_containers.end()) continue;
    added.merge(remote_elements(address, after->second, peers.nodes, blocks));
  }
  schema::Writer writer{out, socket_, family};
  writer.change_remote_elements(removed, true);
  writer.change_remote_elements(added, false);
  for (const RemoteElements* const elements : {&removed, &added}) {
    for (const auto& element : std::views::keys(*elements)) unconfirmed_elements_.erase(element);
  }
}

/// The kernel searches its sets linearly for each message, so each set's changes share messages.
void PolicyTable::update_members(netlink::Writer& out, Family family,
                                 const MembershipChanges& changes) {
  std::map<std::string, std::vector<IpAddress>> removed;  // by set
  std::map<std::string, std::vector<IpAddress>> added;
  for (const auto& [address, group] : changes) {
    if (address.family() != family) continue;
    unconfirmed_members_.erase(address);
    const auto old = remote_.find(address);
    const auto before = old == remote_.end() ? std::nullopt : std::optional{old->second};
    if (before == group) continue;
    if (before && !before->empty()) removed[schema::group_set(*before)].push_back(address);
    if (!group) {
      removed[schema::kKnown].push_back(address);
      remote_.erase(old);
      continue;
    }
    added[schema::kKnown].push_back(address);
    remote_[address] = *group;
    if (!group->empty()) added[schema::group_set(*group)].push_back(address);
  }
  schema::Writer writer{out, socket_, family};
  for (const auto& [set, addresses] : removed) writer.delete_elements(set, addresses);
  for (const auto& [set, addresses] : added) {
    if (set != schema::kKnown) writer.add_set(set);
    writer.add_elements(set, addresses);
  }
}

Result<void> PolicyTable::update(const NodeFile& node, const PolicyPeers& peers,
                                 const MembershipChanges& changes, const RemoteChanges& previous) {
  return commit_changes(socket_, [&](netlink::Writer& out) -> Result<void> {
    for (const Family family : families_in_use(node)) {
      update_members(out, family, changes);
      update_remote_elements(out, node, family, peers, previous, peers.nodes);
    }
    return {};
  });
}

Result<NodeChange> PolicyTable::update_nodes(const NodeFile& node, const PolicyPeers& peers,
                                             const NodeAddresses& previous,
                                             const std::vector<ContainerFile>& files) {
  const RemoteChanges moved = containers_on_changed_nodes(peers, previous);
  // A new address is a further allowed caller, unless an egress block or a host port covers it.
  bool restricts = !moved.empty() || (!node.policy_egress_deny.empty() && previous != peers.nodes);
  const auto done = commit_changes(socket_, [&](netlink::Writer& out) -> Result<void> {
    for (const Family family : families_in_use(node)) {
      PolicyContents local;
      Memberships unused;
      const std::set<Prefix> ranges =
          ranges_in_use(node, add_local_containers(node, files, family, local, unused));
      nft::SetDumps dumps{socket_, family, kPolicyTable};
      auto present = read_policy_contents(dumps, family, node_sets(ranges));
      if (!present) return present.error();
      PolicyContents wanted;
      add_nodes(peers, *present, family, ranges, wanted);
      schema::Writer writer{out, socket_, family};
      for (const auto& [name, addresses] : wanted.sets) {
        const std::vector<IpAddress> removed = difference(present->sets[name], addresses);
        restricts = restricts || !removed.empty();
        writer.delete_elements(name, removed);
        writer.add_elements(name, difference(addresses, present->sets[name]));
      }
      update_remote_elements(out, node, family, peers, moved, previous);
    }
    return {};
  });
  if (!done) return done.error();
  return restricts ? NodeChange::restrictive : NodeChange::permissive;
}

Result<void> PolicyTable::forget_callers(Family family, CallerKind kind) {
  netlink::Writer out;
  nft::begin_batch(out, socket_.next_sequence());
  schema::Writer{out, socket_, family}.flush_set(
      schema::kCallerSets[static_cast<std::size_t>(kind)]);
  return nft::without_notifications(socket_, [&] { return nft::commit(socket_, out); });
}

Result<std::size_t> PolicyTable::remove() {
  remote_.clear();
  return nft::remove_tables(socket_, kPolicyTable);
}

}  // namespace muster::network
