#include "network/io/policy_table.hpp"

#include <algorithm>
#include <cerrno>
#include <iterator>

#include "base/io/nft/tables.hpp"
#include "network/core/addresses.hpp"
#include "network/io/links.hpp"
#include "network/io/policy_schema.hpp"
#include "network/io/rules.hpp"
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

void add_nodes(const PolicyPeers& peers, const PolicyContents& present, Family family,
               PolicyContents& wanted) {
  for (const auto& [name, addresses] :
       {std::pair{schema::kNodes, &peers.nodes}, std::pair{schema::kEdges, &peers.edges}}) {
    std::set<IpAddress>& set = wanted.sets[name];
    const auto old = present.sets.find(name);
    if (!peers.nodes_complete && old != present.sets.end()) set = old->second;
    for (const IpAddress& address : *addresses) {
      if (address.family() == family) set.insert(address);
    }
  }
}

/// Adds the local containers, and removes their addresses from `remote`.
PolicyChains add_local_containers(const std::vector<ContainerFile>& files, Family family,
                                  PolicyContents& wanted, Memberships& remote) {
  PolicyChains chains;
  for (const ContainerFile& file : files) {
    const auto address = family == Family::v4 ? std::optional{file.address} : file.address6;
    if (!address) continue;
    remote.erase(*address);
    const auto policy = policy_of(file);
    add_member(*address, policy ? policy->group : std::string{}, wanted);
    if (!policy) continue;
    const std::string chain = schema::chain_name(*policy);
    wanted.containers.emplace(*address, chain);
    wanted.chains.emplace(chain, schema::rule_count(*policy, family));
    for (const std::string& set : schema::group_sets(*policy)) wanted.sets.try_emplace(set);
    chains.emplace(chain, *policy);
  }
  return chains;
}

std::vector<IpAddress> missing_from(const std::set<IpAddress>& others,
                                    const std::set<IpAddress>& addresses) {
  std::vector<IpAddress> missing;
  std::ranges::set_difference(addresses, others, std::back_inserter(missing));
  return missing;
}

/// Creates objects before the ones that refer to them, and deletes them in the opposite order.
void write_difference(schema::Writer& writer, const PolicyContents& present,
                      const PolicyContents& wanted, const PolicyChains& chains) {
  const std::set<IpAddress> none;
  for (const auto& [name, members] : wanted.sets) {
    const auto old = present.sets.find(name);
    if (old == present.sets.end()) writer.add_set(name);
    const std::set<IpAddress>& before = old == present.sets.end() ? none : old->second;
    writer.delete_elements(name, missing_from(members, before));
    writer.add_elements(name, missing_from(before, members));
  }
  for (const auto& [name, policy] : chains) {
    const auto old = present.chains.find(name);
    if (old == present.chains.end() || old->second != wanted.chains.at(name)) {
      writer.add_chain(policy);
    }
  }
  const auto has = [](const PolicyContents& contents, const auto& entry) {
    const auto found = contents.containers.find(entry.first);
    return found != contents.containers.end() && found->second == entry.second;
  };
  for (const auto& entry : present.containers) {
    if (!has(wanted, entry)) writer.delete_elements(schema::kContainers, {entry.first});
  }
  for (const auto& entry : wanted.containers) {
    if (!has(present, entry)) writer.protect(entry.first, entry.second);
  }
  for (const auto& [name, rules] : present.chains) {
    if (name.starts_with(schema::kPolicyPrefix) && !chains.contains(name))
      writer.delete_chain(name);
  }
  for (const auto& [name, members] : present.sets) {
    if (name.starts_with(schema::kGroupPrefix) && !wanted.sets.contains(name)) {
      writer.delete_set(name);
    }
  }
}

bool has_base_rules(netlink::Socket& socket, const NodeFile& node, Family family,
                    const PolicyContents& present) {
  std::uint32_t rules = 0;
  for (const auto& [name, count] : present.chains) {
    if (!name.starts_with(schema::kPolicyPrefix)) rules += count;
  }
  netlink::Writer unused;
  return rules == schema::Writer{unused, socket, family}.add_table(node);
}

}  // namespace

Result<PolicyTable> PolicyTable::open() {
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  if (!socket) return socket.error();
  auto routes = netlink::Socket::open(NETLINK_ROUTE);
  if (!routes) return routes.error();
  return PolicyTable{std::move(*socket), std::move(*routes)};
}

bool PolicyTable::has_current_table(const NodeFile& node, Family family) {
  const auto table = nft::read_table(socket_, family, kPolicyTable);
  // Kernels before Linux 5.10 store no comment, and the table is then replaced every time.
  return table && table->there && table->flags == 0 && table->comment == schema::comment(node) &&
         count_policy_rules(socket_, family, schema::kForwardChain) > 0;
}

Result<void> PolicyTable::add(const NodeFile& node, const ContainerFile& container,
                              const StateDirectory& directory) {
  const UniqueFd lock = directory.lock_policy();
  const auto policy = policy_of(container);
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
      for (const std::string& set : schema::group_sets(*policy)) writer.add_set(set);
      writer.add_chain(*policy);
    }
    writer.add_elements(schema::group_set(policy->group), {address});
    writer.protect(address, chain);
  }
  if (is_simple && nft::commit(socket_, out)) return {};
  out.clear();
  const auto outcome = plan(node, {}, directory, false, out);
  if (!outcome) return outcome.error();
  return *outcome == Outcome::unchanged ? Result<void>{} : nft::commit(socket_, out);
}

bool PolicyTable::protects(const NodeFile& node, const ContainerFile& container) {
  return container.group.empty() ||
         std::ranges::all_of(container_addresses(container), [&](const IpAddress& address) {
           return has_current_table(node, address.family()) &&
                  find_policy_element(socket_, schema::kContainers, address).has_value();
         });
}

/// A container stays closed as long as its link exists, even if its file is lost.
void PolicyTable::keep_closed_without_file(const PolicyContents& present, PolicyContents& wanted) {
  for (const auto& [address, chain] : present.containers) {
    if (wanted.sets[schema::kKnown].contains(address)) continue;
    const auto link = links::find(routes_, container_interface(embedded_v4(address)));
    if (!link || *link) wanted.containers.emplace(address, schema::kDenyChain);
  }
}

/// Writes a batch with the necessary changes. The caller commits it.
Result<PolicyTable::Outcome> PolicyTable::plan(const NodeFile& node, const PolicyPeers& peers,
                                               const StateDirectory& directory, bool rebuild,
                                               netlink::Writer& out) {
  const std::vector<ContainerFile> files = directory.containers();
  nft::begin_batch(out, socket_.next_sequence());
  const std::size_t empty_size = out.size();
  bool rebuilt = false;
  Memberships all_remote;
  for (const Family family : {Family::v4, Family::v6}) {
    auto present = read_policy_contents(socket_, family);
    if (!present) return present.error();
    if (!uses_family(node, family)) {
      if (!present->chains.empty()) nft::write_removal(out, socket_, kPolicyTable, family);
      continue;
    }
    PolicyContents wanted;
    Memberships remote;
    wanted.sets.try_emplace(schema::kKnown);
    find_remote_members(node, peers, *present, family, remote);
    const PolicyChains chains = add_local_containers(files, family, wanted, remote);
    keep_closed_without_file(*present, wanted);
    for (const auto& [address, group] : remote) add_member(address, group, wanted);
    add_nodes(peers, *present, family, wanted);
    all_remote.merge(remote);
    schema::Writer writer{out, socket_, family};
    if (rebuild || !has_current_table(node, family) ||
        !has_base_rules(socket_, node, family, *present)) {
      rebuilt = true;
      nft::write_removal(out, socket_, kPolicyTable, family);
      writer.add_table(node);
      *present = {};
    }
    write_difference(writer, *present, wanted, chains);
  }
  remote_ = std::move(all_remote);
  if (rebuilt) return Outcome::rebuilt;
  return out.size() == empty_size ? Outcome::unchanged : Outcome::updated;
}

Result<PolicyTable::Outcome> PolicyTable::reconcile(const NodeFile& node, const PolicyPeers& peers,
                                                    const StateDirectory& directory, bool rebuild) {
  netlink::Writer out;
  // The lock delays container launches, so it is not taken for a mere check.
  if (!rebuild) {
    const auto outcome = plan(node, peers, directory, false, out);
    if (outcome && *outcome == Outcome::unchanged) return outcome;
    out.clear();
  }
  const UniqueFd lock = directory.lock_policy();
  const auto outcome = plan(node, peers, directory, rebuild, out);
  if (!outcome || *outcome == Outcome::unchanged) return outcome;
  if (const auto done = nft::commit(socket_, out); !done) return done.error();
  return outcome;
}

Result<void> PolicyTable::update(const NodeFile& node, const MembershipChanges& changes) {
  netlink::Writer out;
  nft::begin_batch(out, socket_.next_sequence());
  const std::size_t empty_size = out.size();
  for (const auto& [address, group] : changes) {
    const auto old = remote_.find(address);
    const auto before = old == remote_.end() ? std::nullopt : std::optional{old->second};
    if (before == group || !uses_family(node, address.family())) continue;
    schema::Writer writer{out, socket_, address.family()};
    if (before && !before->empty()) writer.delete_elements(schema::group_set(*before), {address});
    if (!group) {
      writer.delete_elements(schema::kKnown, {address});
      remote_.erase(old);
      continue;
    }
    writer.add_elements(schema::kKnown, {address});
    remote_[address] = *group;
    if (group->empty()) continue;
    writer.add_set(schema::group_set(*group));
    writer.add_elements(schema::group_set(*group), {address});
  }
  return out.size() == empty_size ? Result<void>{} : nft::commit(socket_, out);
}

Result<std::size_t> PolicyTable::remove() {
  remote_.clear();
  return remove_tables(socket_, kPolicyTable);
}

}  // namespace muster::network
