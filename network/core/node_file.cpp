#include "network/core/node_file.hpp"

#include <algorithm>

#include <boost/json/serialize.hpp>

#include "network/core/addresses.hpp"
#include "network/core/container_dns.hpp"
#include "network/core/json_fields.hpp"
#include "network/core/policy.hpp"
#include "network/core/previous_ranges.hpp"

namespace muster::network {
namespace {

constexpr std::int64_t kNodeFileVersion = 1;
constexpr std::size_t kMaxBridgeName = 15;  // IFNAMSIZ without the terminator

bool overlap(const Prefix& left, const Prefix& right) {
  return left.contains(right.address) || right.contains(left.address);
}

/// Returns true if `part` is inside `whole` and its prefix is no longer than `longest`.
bool is_valid_subnet(const Prefix& part, const std::optional<Prefix>& whole, std::uint8_t longest) {
  return whole && part.length >= whole->length && part.length <= longest &&
         whole->contains(part.address);
}

std::string validation_error(const NodeNetwork& network) {
  if (!is_network_name(network.name)) return "name: expected letters, digits, '-', '_' and '.'";
  if (network.subnets.size() > kMaxSubnets) {
    return "subnets: expected a list of at most " + std::to_string(kMaxSubnets) + " entries";
  }
  if (network.cluster.address.is_v6()) return "cluster: expected a subnet like 9.0.0.0/8";
  for (const Prefix& subnet : network.subnets) {
    if (is_valid_subnet(subnet, network.cluster, kMaxPrefixLength)) continue;
    return "subnets: expected subnets of " + network.cluster.to_string() +
           " with at least 8 addresses, got " + subnet.to_string();
  }
  if (network.cluster6 && network.cluster6->address.is_v4()) {
    return "cluster6: expected a subnet like fd01:b::/64";
  }
  if (network.subnet6 && !is_valid_subnet(*network.subnet6, network.cluster6, kMaxPrefixLength6)) {
    return "subnet6: expected a subnet of cluster6 of size /" + std::to_string(kMaxPrefixLength6) +
           " or larger, got " + network.subnet6->to_string();
  }
  const std::uint16_t min = network.subnet6 ? kMinMtu6 : kMinMtu;
  if (network.mtu < min) return "mtu: expected " + std::to_string(min) + " or more";
  return {};
}

std::string overlap_of(const NodeNetwork& left, const NodeNetwork& right) {
  if (left.name == right.name) return "duplicate network name " + left.name;
  const bool may_share_v6 = configured_name(left.name) == configured_name(right.name);
  const bool same =
      overlap(left.cluster, right.cluster) || (!may_share_v6 && left.cluster6 && right.cluster6 &&
                                               overlap(*left.cluster6, *right.cluster6));
  if (!same) return {};
  return "the subnets of " + left.name + " and " + right.name + " overlap";
}

/// Returns a message if two networks or subnets conflict, or an empty string.
std::string find_overlap(const NodeFile& file) {
  for (auto at = file.networks.begin(); at != file.networks.end(); ++at) {
    for (auto other = file.networks.begin(); other != at; ++other) {
      if (std::string problem = overlap_of(*other, *at); !problem.empty()) return problem;
    }
    for (auto one = at->subnets.begin(); one != at->subnets.end(); ++one) {
      const auto same = std::find_if(at->subnets.begin(), one,
                                     [&](const Prefix& before) { return overlap(before, *one); });
      if (same == one) continue;
      return "the subnets " + same->to_string() + " and " + one->to_string() + " of " + at->name +
             " overlap";
    }
  }
  return {};
}

std::vector<Prefix> decode_ranges(JsonFields& fields, std::string_view key) {
  std::vector<Prefix> ranges;
  for (const json::value& value : fields.optional_list(key, kMaxRanges)) {
    const auto range = value.is_string() ? Prefix::parse(value.get_string()) : std::nullopt;
    if (range) ranges.push_back(*range);
    if (!range) fields.fail(key, "ranges like 10.0.0.0/8");
  }
  return ranges;
}

std::vector<std::string> decode_bridges(JsonFields& fields) {
  std::vector<std::string> names;
  for (const json::value& value : fields.optional_list("uplink_bridges", kMaxUplinkBridges)) {
    const std::string_view name = value.is_string() ? std::string_view{value.get_string()} : "";
    if (name.empty() || name.size() > kMaxBridgeName) {
      fields.fail("uplink_bridges", "interface names");
    }
    names.emplace_back(name);
  }
  return names;
}

std::vector<std::string> decode_egress_blocks(JsonFields& fields) {
  std::vector<std::string> blocks;
  for (const json::value& value : fields.optional_list("policy_egress_deny", kMaxRanges)) {
    const std::string_view text = value.is_string() ? std::string_view{value.get_string()} : "";
    if (parse_egress_entry(text).empty())
      fields.fail("policy_egress_deny", "blocks like 10.0.0.0/29:80");
    blocks.emplace_back(text);
  }
  return blocks;
}

std::vector<std::string> decode_network_names(JsonFields& fields, std::string_view key) {
  std::vector<std::string> names;
  for (const json::value& value : fields.optional_list(key, kMaxNetworks)) {
    const std::string_view name = value.is_string() ? std::string_view{value.get_string()} : "";
    if (!is_network_name(name)) fields.fail(key, "network names");
    names.emplace_back(name);
  }
  return names;
}

void encode_ranges(std::string_view key, const std::vector<Prefix>& ranges, json::object& out) {
  if (ranges.empty()) return;
  json::array& list = out[key].emplace_array();
  for (const Prefix& range : ranges) list.emplace_back(range.to_string());
}

NodeNetwork decode_network(const json::object& object, const std::string& where,
                           std::string& problem) {
  JsonFields fields{object, where, problem};
  NodeNetwork network{.name = fields.text("name", kMaxName),
                      .cluster = Prefix::whole(v4_from_number(0)),
                      .cluster6 = fields.optional_prefix("cluster6", Family::v6),
                      .subnets = {},
                      .subnet6 = fields.optional_prefix("subnet6", Family::v6),
                      .docker = fields.optional_flag("docker"),
                      .mtu = static_cast<std::uint16_t>(fields.number("mtu", kMinMtu, 65535)),
                      .name_server = fields.optional_address("name_server")};
  const auto cluster = fields.optional_prefix("cluster", Family::v4);
  if (cluster) network.cluster = *cluster;
  if (!cluster) fields.fail("cluster", "a subnet like 9.0.0.0/8");
  for (const json::value& value : fields.optional_list("subnets", kMaxSubnets)) {
    const auto subnet = value.is_string() ? Prefix::parse(value.get_string()) : std::nullopt;
    if (subnet && subnet->address.is_v4()) {
      network.subnets.push_back(*subnet);
    } else {
      fields.fail("subnets", "subnets like 9.0.1.0/24");
    }
  }
  network.second_name_server = fields.optional_address("second_name_server");
  if (fields.find("dns_search") != nullptr) {
    network.dns_search = decode_resolver_words(fields, "dns_search");
  }
  network.allow_from = decode_ranges(fields, "allow_from");
  network.no_masquerade = decode_ranges(fields, "no_masquerade");
  return network;
}

json::object encode_network(const NodeNetwork& network) {
  json::object out{{"name", network.name},
                   {"cluster", network.cluster.to_string()},
                   {"docker", network.docker},
                   {"mtu", network.mtu}};
  json::array subnets;
  for (const Prefix& subnet : network.subnets) subnets.emplace_back(subnet.to_string());
  out["subnets"] = std::move(subnets);
  if (network.cluster6) out["cluster6"] = network.cluster6->to_string();
  if (network.subnet6) out["subnet6"] = network.subnet6->to_string();
  if (network.name_server) out["name_server"] = network.name_server->to_string();
  if (network.second_name_server) {
    out["second_name_server"] = network.second_name_server->to_string();
  }
  if (const auto& search = network.dns_search) {
    out["dns_search"] = json::array(search->begin(), search->end());
  }
  encode_ranges("allow_from", network.allow_from, out);
  encode_ranges("no_masquerade", network.no_masquerade, out);
  return out;
}

}  // namespace

std::string_view to_string(PolicyMode mode) noexcept {
  if (mode == PolicyMode::off) return "off";
  return mode == PolicyMode::audit ? "audit" : "enforce";
}

std::optional<PolicyMode> parse_policy_mode(std::string_view text) noexcept {
  for (const PolicyMode mode : {PolicyMode::off, PolicyMode::audit, PolicyMode::enforce}) {
    if (text == to_string(mode)) return mode;
  }
  return std::nullopt;
}

const NodeNetwork* NodeFile::find(std::string_view name) const noexcept {
  const auto found = std::find_if(networks.begin(), networks.end(),
                                  [name](const NodeNetwork& one) { return one.name == name; });
  return found == networks.end() ? nullptr : &*found;
}

bool is_network_name(std::string_view name) noexcept {
  const auto is_allowed = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' ||
           c == '_' || c == '.';
  };
  return !name.empty() && name.size() <= kMaxName &&
         std::all_of(name.begin(), name.end(), is_allowed);
}

std::string validation_error(const NodeFile& file) {
  if (file.networks.size() > kMaxNetworks) {
    return "networks: expected a list of at most " + std::to_string(kMaxNetworks) + " entries";
  }
  for (std::size_t i = 0; i < file.networks.size(); ++i) {
    const std::string problem = validation_error(file.networks[i]);
    if (!problem.empty()) return "networks[" + std::to_string(i) + "]." + problem;
  }
  return find_overlap(file);
}

std::string encode(const NodeFile& file) {
  json::array networks;
  for (const NodeNetwork& network : file.networks) networks.push_back(encode_network(network));
  json::object out{{"version", kNodeFileVersion}, {"networks", std::move(networks)}};
  if (const auto& bridges = file.uplink_bridges; !bridges.empty()) {
    out["uplink_bridges"] = json::array(bridges.begin(), bridges.end());
  }
  if (!file.direct_interface.empty()) out["direct_interface"] = file.direct_interface;
  if (!file.refusal.empty()) out["refusal"] = file.refusal;
  if (file.policy_mode != PolicyMode::off) out["policy_mode"] = to_string(file.policy_mode);
  if (file.policy_auto) out["policy_auto"] = true;
  if (file.policy_labels_seen) out["policy_labels_seen"] = true;
  if (const auto& names = file.policy_task_label_networks; !names.empty()) {
    out["policy_task_label_networks"] = json::array(names.begin(), names.end());
  }
  encode_ranges("policy_always", file.policy_always, out);
  if (file.policy_default_deny) out["policy_default_deny"] = true;
  if (const auto& blocks = file.policy_egress_deny; !blocks.empty()) {
    out["policy_egress_deny"] = json::array(blocks.begin(), blocks.end());
  }
  encode_ranges("policy_own_addresses", file.policy_own_addresses, out);
  return json::serialize(out) + '\n';
}

Result<NodeFile, std::string> decode_node_file(std::string_view text) {
  const auto object = parse_object(text);
  if (!object) return object.error();
  std::string problem;
  JsonFields fields{*object, "", problem};
  fields.number("version", kNodeFileVersion, kNodeFileVersion);
  NodeFile file;
  file.refusal = fields.optional_text("refusal", kMaxNodeFileBytes);
  const json::array& list = fields.optional_list("networks", kMaxNetworks);
  for (std::size_t i = 0; i < list.size() && problem.empty(); ++i) {
    const std::string where = "networks[" + std::to_string(i) + "]";
    if (!list[i].is_object()) return where + ": expected an object";
    file.networks.push_back(decode_network(list[i].get_object(), where + ".", problem));
  }
  file.uplink_bridges = decode_bridges(fields);
  file.direct_interface = fields.optional_text("direct_interface", kMaxBridgeName);
  if (const std::string mode = fields.optional_text("policy_mode", kMaxName); !mode.empty()) {
    // A mode of a later version must not open containers.
    file.policy_mode = parse_policy_mode(mode).value_or(PolicyMode::enforce);
  }
  file.policy_auto = fields.optional_flag("policy_auto");
  file.policy_labels_seen = fields.optional_flag("policy_labels_seen");
  file.policy_task_label_networks = decode_network_names(fields, "policy_task_label_networks");
  file.policy_always = decode_ranges(fields, "policy_always");
  file.policy_default_deny = fields.optional_flag("policy_default_deny");
  file.policy_egress_deny = decode_egress_blocks(fields);
  file.policy_own_addresses = decode_ranges(fields, "policy_own_addresses");
  if (problem.empty()) problem = validation_error(file);
  if (!problem.empty()) return problem;
  return file;
}

}  // namespace muster::network
