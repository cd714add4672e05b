#include "network/core/policy.hpp"

#include <algorithm>
#include <utility>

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

bool matches_caller(const AllowEntry& entry, const Caller& caller) {
  if (entry.range) return entry.range->contains(caller.address);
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
  const std::vector<std::string_view> entries = split(allow, ", \t\r\n");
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

std::optional<std::string> allowed_by(const Policy& policy, std::span<const Prefix> always,
                                      const Caller& caller, Protocol protocol, Port port) {
  if (caller.is_own_node) return "the caller runs on the container's node";
  for (const Prefix& range : always) {
    if (range.contains(caller.address)) return "policy.always entry " + range.to_string();
  }
  if (caller.group == policy.group) return std::string{kGroupLabel} + '=' + policy.group;
  for (const AllowEntry& entry : policy.allow) {
    const auto& ports = entry.ports;
    if (ports && (ports->protocol != protocol || port < ports->first || ports->last < port))
      continue;
    if (matches_caller(entry, caller))
      return std::string{kAllowLabel} + " entry " + to_string(entry);
  }
  return std::nullopt;
}

const NodeNetwork* network_of(const NodeFile& node, const IpAddress& address) {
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
