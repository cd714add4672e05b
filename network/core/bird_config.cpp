#include "network/core/bird_config.hpp"

#include <algorithm>
#include <array>

#include "base/text.hpp"

namespace muster::network {
namespace {

/// RFC 1918, RFC 6598, RFC 2544 and RFC 4193.
constexpr std::array<std::string_view, 6> kPrivateRanges{
    "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "198.18.0.0/15", "fc00::/7"};
constexpr std::string_view kSessionPrefix = "muster_peer_";
constexpr std::string_view kLeasedVipsPrefix = "muster_served_vips_";
constexpr std::string_view kUnconditionalVipsPrefix = "muster_vips_";

bool is_private(const Prefix& range) {
  return std::ranges::any_of(kPrivateRanges, [&range](std::string_view text) {
    const Prefix reserved = *Prefix::parse(text);
    return range.length >= reserved.length && reserved.contains(range.address);
  });
}

std::vector<Prefix> overlay_ranges(const BirdOptions& options) {
  std::vector<Prefix> ranges;
  for (const ContainerNetwork& network : options.networks) {
    ranges.push_back(network.subnet);
    if (network.subnet6) ranges.push_back(*network.subnet6);
  }
  return ranges;
}

std::vector<Prefix> of_family(std::vector<Prefix> ranges, Family family) {
  std::erase_if(ranges, [family](const Prefix& one) { return one.address.family() != family; });
  return ranges;
}

std::string channel_name(Family family) {
  return family == Family::v4 ? "ipv4" : "ipv6";
}

/// Returns the protocols that copy a VIP range to kBirdRangeTable.
std::string range_record(const Prefix& range) {
  const std::string channel = channel_name(range.address.family());
  const std::string table = "muster_range_" + channel;
  std::string text = "\n# The daemon compares this record with its own VIP range.\n";
  text += channel + " table " + table + ";\n";
  text += "protocol static " + table + "_source {\n  " + channel + " { table " + table + "; };\n";
  text += "  route " + range.to_string() + " unreachable;\n}\n";
  text += "protocol kernel " + table + "_record {\n";
  text += "  kernel table " + std::to_string(kBirdRangeTable) + ";\n";
  return text + "  " + channel + " { table " + table + "; import none; export all; };\n}\n";
}

/// Returns the protocols that provide the routes of one family, or an empty string.
std::string route_sources(const BirdOptions& options, Family family) {
  const std::string channel = channel_name(family);
  std::string text;
  if (const auto ranges = of_family(overlay_ranges(options), family); !ranges.empty()) {
    const std::string patterns =
        join(ranges, ", ", [](const Prefix& range) { return range.to_string() + '+'; });
    text += "\n# This node's subnets. The daemon keeps a blackhole route for each.\n";
    text += "protocol kernel muster_subnets_" + channel + " {\n  learn;\n  scan time 10;\n";
    text += "  " + channel + " {\n    import where net ~ [ " + patterns +
            " ] && dest = RTD_BLACKHOLE && krt_source = " + std::to_string(options.route_protocol) +
            ";\n    export none;\n  };\n}\n";
  }
  for (const Prefix& range : of_family(options.vip_ranges, family)) {
    text += "\n# The daemon keeps this next hop on lo only while the node serves VIPs.\n";
    text += "protocol static " + std::string{kLeasedVipsPrefix} + channel + " {\n";
    text += "  " + channel + ";\n  route " + range.to_string() + " via " +
            vip_lease_address(family).to_string() + "%lo;\n}\n";
    text += range_record(range);
  }
  return text;
}

std::string next_hop_option(const BirdOptions& options, const BgpPeer& peer, Family family) {
  // The link to a link-local peer may have no other addresses.
  if (!peer.interface.empty()) {
    return family == Family::v4 ? "next hop self; extended next hop on;" : "next hop self;";
  }
  const auto& own = family == Family::v4 ? options.node_v4 : options.node_v6;
  // An external peer accepts only a next hop on the shared link, which may lack the node's address.
  const bool is_internal = options.peer_as == options.local_as;
  if (own && is_internal) return "next hop address " + own->to_string() + ';';
  const bool needs_v6_hop = !own && family == Family::v4 && peer.address.is_v6();
  return needs_v6_hop ? "next hop self; extended next hop on;" : "next hop self;";
}

/// Derives a 32-bit router ID from the end of an IPv6 address. Some routers reject an ID that is
/// not a valid unicast address, so the first byte is mapped to 1-126 if necessary.
IpAddress router_id(const IpAddress& node_v6) {
  constexpr std::uint8_t kLoopback = 127;
  constexpr std::uint8_t kFirstMulticast = 224;
  const auto bytes = node_v6.octets().last(4);
  std::uint8_t first = bytes[0];
  if (first == 0 || first == kLoopback || first >= kFirstMulticast) {
    first = static_cast<std::uint8_t>(1 + first % (kLoopback - 1));
  }
  return IpAddress{IpAddress::V4{first, bytes[1], bytes[2], bytes[3]}};
}

/// Includes NAME.conf from the directory of bird.conf. BIRD ignores a missing file only if its name
/// is a pattern.
std::string optional_include(const std::string& name) {
  return "include \"" + name + "[.]conf\";\n";
}

/// The settings are in a template, because a protocol can override only the channels it inherits.
std::string session(const BirdOptions& options, const BgpPeer& peer) {
  std::string name = peer.to_string();
  std::ranges::replace_if(
      name, [](char c) { return c == '.' || c == ':' || c == '%' || c == '-'; }, '_');
  std::string text = "\ntemplate bgp muster_defaults_" + name + " {\n";
  text += "  local as " + std::to_string(options.local_as) + ";\n";
  text +=
      "  neighbor " + peer.address.to_string() + " as " + std::to_string(options.peer_as) + ";\n";
  if (!peer.interface.empty()) text += "  interface \"" + peer.interface + "\";\n  direct;\n";
  // BIRD 3 first reads the kernel's routes after a second. An earlier session would end a graceful
  // restart without this node's subnets.
  text += "  hold time 30;\n  connect delay time 2;\n  connect retry time 10;\n";
  text += "  error wait time 5, 60;\n  graceful restart on;\n  graceful restart time 30;\n";
  for (const Family family : {Family::v4, Family::v6}) {
    if (route_sources(options, family).empty()) continue;
    text += "  " + channel_name(family) + " { import none; export all; " +
            next_hop_option(options, peer, family) + " };\n";
  }
  text += "}\nprotocol bgp " + std::string{kSessionPrefix} + name + " from muster_defaults_" + name;
  text += " {\n  " + optional_include("muster-peers");
  return text + "  " + optional_include("muster-peer-" + peer.to_string()) + "}\n";
}

}  // namespace

std::vector<Prefix> public_ranges(const BirdOptions& options) {
  std::vector<Prefix> ranges = overlay_ranges(options);
  ranges.insert(ranges.end(), options.vip_ranges.begin(), options.vip_ranges.end());
  std::erase_if(ranges, is_private);
  return ranges;
}

std::string bird_config(const BirdOptions& options) {
  std::string text =
      "# Generated by `muster network bird`. The node announces routes and imports none.\n"
      "# Put local settings into the included files, which are optional.\n"
      "log syslog all;\n";
  if (options.node_v4) {
    text += "router id " + options.node_v4->to_string() + ";\n";
  } else if (options.node_v6) {
    text += "router id " + router_id(*options.node_v6).to_string() + ";\n";
  }
  // After a graceful restart, BIRD announces nothing until all peers are back or this time is over.
  text += "graceful restart wait 10;\n" + optional_include("muster-global");
  text += "\nprotocol device {}\n";
  for (const Family family : {Family::v4, Family::v6}) text += route_sources(options, family);
  for (const BgpPeer& peer : options.peers) text += session(options, peer);
  return text;
}

BirdProtocols parse_bird_protocols(std::string_view text) {
  constexpr std::size_t kInfoColumn = 5;  // after the name, protocol, table, state and time
  BirdProtocols protocols;
  for (const std::string_view line : split(text, "\n")) {
    const auto words = split(line);
    if (words.empty()) continue;
    if (words.front().starts_with(kUnconditionalVipsPrefix)) protocols.ignores_vip_lease = true;
    if (words.front().starts_with(kLeasedVipsPrefix)) protocols.announces_vips = true;
    if (!words.front().starts_with(kSessionPrefix)) continue;
    protocols.has_sessions = true;
    if (std::ranges::find(words, "Established") != words.end()) continue;
    std::string session_text{words.front()};
    for (std::size_t i = kInfoColumn; i < words.size(); ++i) {
      session_text.append(i == kInfoColumn ? ": " : " ").append(words[i]);
    }
    protocols.failed_sessions.push_back(session_text);
  }
  return protocols;
}

}  // namespace muster::network
