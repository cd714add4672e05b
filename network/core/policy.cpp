#include "network/core/policy.hpp"

#include <algorithm>
#include <functional>
#include <iterator>
#include <utility>

#include "base/container_network.hpp"
#include "base/policy_labels.hpp"
#include "base/problems.hpp"
#include "base/text.hpp"
#include "network/core/addresses.hpp"

namespace muster::network {
namespace {

using boost::system::in_place_error;

constexpr const char* kGroupSyntax =
    "a lowercase letter followed by up to 62 lowercase letters, digits, '-', '_' or '.'";

/// Parses `80`, `8000-8100/tcp` or `53/udp`.
std::optional<PortRange> parse_port_range(std::string_view text) {
  constexpr std::size_t kSuffixSize = 4;
  const bool udp = text.ends_with("/udp");
  if (udp || text.ends_with("/tcp")) text.remove_suffix(kSuffixSize);
  const std::size_t dash = text.find('-');
  const auto first = Port::parse(text.substr(0, dash));
  const auto last = dash == std::string_view::npos ? first : Port::parse(text.substr(dash + 1));
  if (!first || !last || *last < *first) return std::nullopt;
  return PortRange{udp ? Protocol::udp : Protocol::tcp, *first, *last};
}

Result<AllowEntry, std::string> parse_allow_entry(std::string_view text) {
  if (const auto range = Prefix::parse(text)) return AllowEntry{.name = {}, .range = range};
  const std::size_t bracket = text.starts_with('[') ? text.find(']') : std::string_view::npos;
  const std::size_t colon = text.find(':', bracket == std::string_view::npos ? 0 : bracket);
  std::string_view source = text.substr(0, colon);
  const bool bracketed = source.starts_with('[') && source.ends_with(']');
  if (bracketed) source = source.substr(1, source.size() - 2);
  AllowEntry entry{.name = {}, .range = Prefix::parse(source)};
  if (!entry.range) {
    const bool is_name = is_group_name(source) || source == kAllowNodes || source == kAllowEdge ||
                         source == kAllowAnyone;
    if (bracketed || !is_name) {
      return {in_place_error,
              std::string{"expected a group in lowercase, @nodes, @edge, * or an address range "
                          "without host bits, "
                          "optionally followed by a port, as in web:80 or [fd00::/8]:53/udp"}};
    }
    entry.name = source;
  }
  if (colon == std::string_view::npos) return entry;
  entry.ports = parse_port_range(text.substr(colon + 1));
  if (!entry.ports)
    return {in_place_error, std::string{"expected a port like 80, 8000-8100 or 53/udp after ':'"}};
  return entry;
}

/// Returns the entries of MUSTER_ALLOW. As in a port mapping, `web:80/udp,tcp` means both
/// protocols.
std::vector<std::string> split_allow_label(std::string_view allow) {
  std::vector<std::string> entries;
  for (const std::string_view word : split(allow, " \t\r\n")) {
    std::string_view previous;
    for (const std::string_view text : split(word, ",")) {
      const bool is_second_protocol = (text == "tcp" && previous.ends_with("/udp")) ||
                                      (text == "udp" && previous.ends_with("/tcp"));
      const std::size_t prefix_size = is_second_protocol ? previous.size() - text.size() : 0;
      entries.emplace_back(previous.substr(0, prefix_size)).append(text);
      previous = text;
    }
  }
  return entries;
}

bool differs_only_in_protocol(std::string_view a, std::string_view b) {
  return a != b && (a.ends_with("/udp") || a.ends_with("/tcp")) &&
         a.substr(0, a.rfind('/')) == b.substr(0, b.rfind('/'));
}

/// No packet has an IPv4-mapped IPv6 address, so such a range would block nothing.
bool is_egress_destination(const AllowEntry& entry) {
  if (!entry.range) return entry.name == kAllowNodes;
  constexpr IpAddress::V6 kMapped{0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xFF, 0xFF};
  constexpr std::size_t kMappedBytes = 12;
  const IpAddress& address = entry.range->address;
  return !address.is_v6() || !std::ranges::equal(address.octets().first(kMappedBytes),
                                                 std::span{kMapped}.first(kMappedBytes));
}

bool range_contains(const Prefix& range, const Caller& caller) {
  const auto contains = [&range](const IpAddress& address) { return range.contains(address); };
  return contains(caller.address) || std::ranges::any_of(caller.node_addresses, contains);
}

bool matches_port(const AllowEntry& entry, Protocol protocol, Port port) {
  const auto& ports = entry.ports;
  return !ports || (ports->protocol == protocol && ports->first <= port && port <= ports->last);
}

bool matches_caller(const AllowEntry& entry, const Caller& caller) {
  if (entry.range) return range_contains(*entry.range, caller);
  if (entry.name == kAllowNodes) return caller.is_node;
  if (entry.name == kAllowEdge) return caller.is_edge;
  return entry.name == kAllowAnyone || entry.name == caller.group;
}

}  // namespace

bool AllowEntry::is_group() const noexcept {
  return is_group_name(name);
}

std::string to_string(const AllowEntry& entry) {
  std::string text = entry.range ? entry.range->to_string() : entry.name;
  if (!entry.ports) return text;
  if (entry.range && entry.range->address.is_v6()) text = '[' + text + ']';
  text += ':' + std::to_string(entry.ports->first.number());
  if (entry.ports->last != entry.ports->first) {
    text += '-' + std::to_string(entry.ports->last.number());
  }
  return entry.ports->protocol == Protocol::udp ? text + "/udp" : text;
}

bool is_group_name(std::string_view name) noexcept {
  const auto is_letter = [](char c) { return c >= 'a' && c <= 'z'; };
  return !name.empty() && name.size() <= kMaxGroupName && is_letter(name.front()) &&
         name != kAuditEntry && std::ranges::all_of(name, [&](char c) {
           return is_letter(c) || (c >= '0' && c <= '9') || c == '-' || c == '_' || c == '.';
         });
}

Result<Policy, std::string> parse_policy(std::string_view group, std::string_view allow) {
  Policy policy{.group = std::string{trim(group)}};
  if (!is_group_name(policy.group)) {
    return {in_place_error,
            "invalid label " + std::string{kGroupLabel} + '=' + in_quotes(group) + ": expected " +
                (policy.group == kAuditEntry ? "another name, because `audit` is reserved"
                                             : kGroupSyntax)};
  }
  const std::string failure = "invalid label " + std::string{kAllowLabel} + ": ";
  const std::vector<std::string> entries = split_allow_label(allow);
  if (entries.size() > kMaxAllowEntries || allow.size() > kMaxAllowBytes) {
    return {in_place_error, failure + "it has " + std::to_string(entries.size()) + " entries and " +
                                std::to_string(allow.size()) + " bytes, and the limits are " +
                                std::to_string(kMaxAllowEntries) + " and " +
                                std::to_string(kMaxAllowBytes) +
                                "; use fewer groups, or address and port ranges"};
  }
  for (const std::string_view text : entries) {
    if (text == kAuditEntry) {
      policy.audit = true;
      continue;
    }
    auto entry = parse_allow_entry(text);
    if (!entry)
      return {in_place_error, failure + "entry " + in_quotes(text) + ": " + entry.error()};
    if (std::ranges::find(policy.allow, *entry) == policy.allow.end()) {
      policy.allow.push_back(*std::move(entry));
    }
  }
  return policy;
}

std::string allow_label(const Policy& policy) {
  std::string text = join(policy.allow, ", ", [](const AllowEntry& one) { return to_string(one); });
  if (policy.audit) text.append(text.empty() ? "" : ", ").append(kAuditEntry);
  return text;
}

std::optional<Policy> policy_of(const ContainerFile& container) {
  if (container.group.empty()) return std::nullopt;
  if (auto policy = parse_policy(container.group, container.allow)) return *std::move(policy);
  return Policy{.group = is_group_name(container.group) ? container.group
                                                        : container_interface(container.address)};
}

std::optional<Policy> policy_of(const NodeFile& node, const ContainerFile& container) {
  if (container.group.empty() && (node.policy_default_deny || container.is_held)) return Policy{};
  return policy_of(container);
}

std::vector<EgressBlock> parse_egress_entry(std::string_view text) {
  const std::vector<std::string> words = split_allow_label(text);
  const auto except = std::ranges::find(words, "except");
  const std::span<const std::string> destinations{words.begin(), except};
  std::vector<std::string> groups;
  if (except != words.end()) groups.assign(std::next(except), words.end());
  if (text.size() > kMaxEgressBlockBytes || (except != words.end() && groups.empty()) ||
      !std::ranges::all_of(groups, is_group_name)) {
    return {};
  }
  std::vector<EgressBlock> blocks;
  for (const std::string& word : destinations) {
    const auto destination = parse_allow_entry(word);
    if (!destination || !is_egress_destination(*destination)) return {};
    blocks.push_back({*destination, groups});
  }
  if (blocks.size() == 2 && differs_only_in_protocol(destinations[0], destinations[1])) {
    return blocks;
  }
  return blocks.size() == 1 ? blocks : std::vector<EgressBlock>{};
}

std::string to_string(const EgressBlock& block) {
  std::string destination = to_string(block.destination);
  if (block.exempt_groups.empty()) return destination;
  return destination + " except " + join(block.exempt_groups);
}

std::vector<EgressBlock> egress_blocks(const NodeFile& node) {
  std::vector<EgressBlock> blocks;
  for (const std::string& text : node.policy_egress_deny) {
    std::ranges::move(parse_egress_entry(text), std::back_inserter(blocks));
  }
  return blocks;
}

bool allows_everyone(const AllowEntry& entry, Family family) {
  return entry.name == kAllowAnyone ||
         (entry.range && entry.range->address.family() == family && entry.range->length == 0);
}

std::optional<std::string> unidentified_allowed_by(Policy policy, Protocol protocol,
                                                   const Endpoint& server) {
  const Family family = server.address.family();
  std::erase_if(policy.allow, [family](const auto& one) { return !allows_everyone(one, family); });
  return allowed_by(policy, {}, {server.address}, protocol, server.port);
}

const EgressBlock* find_egress_block(std::span<const EgressBlock> blocks, std::string_view group,
                                     const Caller& server, Protocol protocol, Port port) {
  for (const EgressBlock& block : blocks) {
    if (matches_port(block.destination, protocol, port) &&
        matches_caller(block.destination, server) &&
        std::ranges::find(block.exempt_groups, group) == block.exempt_groups.end()) {
      return &block;
    }
  }
  return nullptr;
}

std::vector<Prefix> own_subnets(const NodeFile& node, Family family) {
  std::vector<Prefix> subnets;
  for (const NodeNetwork& network : node.networks) {
    for (const Prefix& subnet : network.subnets) {
      if (family == Family::v4) subnets.push_back(subnet);
      if (family == Family::v6 && network.cluster6) {
        subnets.push_back(subnet6_of(*network.cluster6, subnet));
      }
    }
  }
  return subnets;
}

bool is_in_own_subnet(const NodeFile& node, const IpAddress& address) {
  return std::ranges::any_of(own_subnets(node, address.family()),
                             [&address](const Prefix& subnet) { return subnet.contains(address); });
}

void merge_task_labels(const std::vector<ContainerFile>& labeled,
                       std::vector<ContainerFile>& containers) {
  for (const ContainerFile& entry : labeled) {
    const auto file = std::ranges::find(containers, entry.address, &ContainerFile::address);
    if (file == containers.end() || file->container != entry.container || !file->group.empty()) {
      continue;
    }
    file->group = entry.group;
    file->allow = entry.allow;
    file->owner = entry.owner;
  }
}

void apply_task_labels(const TaskLabels& task, bool is_current, ContainerFile& container) {
  const bool has_labels = !task.group.empty() || !task.allow.empty();
  if (!is_current && !(container.owner.empty() && container.group.empty())) return;
  if (!has_labels && task.owner == container.owner) return;
  // MUSTER_ALLOW alone is invalid, and invalid labels must close the container.
  container.group = has_labels && task.group.empty() ? kClosedGroup : task.group;
  container.allow = task.allow;
  container.owner = task.owner;
}

std::vector<ContainerFile> task_labeled_containers(std::vector<ContainerFile> containers,
                                                   const TaskLabelsByAddress& tasks,
                                                   bool is_current,
                                                   const std::vector<ContainerFile>& previous) {
  const auto has_group = [](const ContainerFile& file) { return !file.group.empty(); };
  std::erase_if(containers, has_group);
  merge_task_labels(previous, containers);
  for (ContainerFile& file : containers) {
    auto task = tasks.find(file.address);
    if (task == tasks.end() && file.address6) task = tasks.find(*file.address6);
    if (task != tasks.end()) apply_task_labels(task->second, is_current, file);
  }
  std::erase_if(containers, std::not_fn(has_group));
  std::ranges::sort(containers, {}, &ContainerFile::address);
  return containers;
}

std::optional<std::string> allowed_by(const Policy& policy, std::span<const Prefix> always,
                                      const Caller& caller, Protocol protocol, Port port) {
  if (caller.is_own_node) return "the caller runs on the container's node";
  for (const Prefix& range : always) {
    if (range_contains(range, caller)) return "policy.always entry " + range.to_string();
  }
  if (!policy.group.empty() && caller.group == policy.group) {
    return std::string{kGroupLabel} + '=' + policy.group;
  }
  for (const AllowEntry& entry : policy.allow) {
    if (matches_port(entry, protocol, port) && matches_caller(entry, caller))
      return std::string{kAllowLabel} + " entry " + to_string(entry);
  }
  return std::nullopt;
}

const NodeNetwork* network_of(const NodeFile& node, const IpAddress& address) {
  // A previous range can share its network's IPv6 range. The embedded address selects one.
  for (const NodeNetwork& network : node.networks) {
    if (network.cluster6 && network.cluster6->contains(address) &&
        network.cluster.contains(embedded_v4(address))) {
      return &network;
    }
  }
  const auto found = std::ranges::find_if(node.networks, [&address](const NodeNetwork& network) {
    return network.cluster.contains(address) ||
           (network.cluster6 && network.cluster6->contains(address));
  });
  return found == node.networks.end() ? nullptr : &*found;
}

bool is_overlay_address(const NodeFile& node, const IpAddress& address) {
  return network_of(node, address) != nullptr;
}

bool is_plugin_address(const NodeFile& node, const IpAddress& address) {
  const NodeNetwork* const network = network_of(node, address);
  if (network == nullptr) return false;
  if (address.is_v6() && !(network->subnet6 && network->subnet6->contains(address))) return false;
  const std::uint32_t number = v4_to_number(embedded_v4(address));
  return std::ranges::any_of(network->subnets, [&](const Prefix& subnet) {
    const AddressRange range = container_range(subnet, network->docker);
    return number >= range.first && number <= range.last;
  });
}

}  // namespace muster::network
