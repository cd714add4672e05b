#include <algorithm>
#include <array>

#include "base/io/http/url.hpp"
#include "base/prefix.hpp"
#include "cluster/core/network_part.hpp"
#include "config/readers.hpp"
#include "config/values.hpp"
#include "network/core/dcos_overlay.hpp"
#include "network/core/node_file.hpp"

// Parses and validates the `[network]` section.
namespace muster::config {
namespace {

constexpr std::array<std::string_view, 4> kReservedNetworkNames{"host", "bridge", "default",
                                                                "none"};

std::optional<Prefix> read_subnet(const std::string& text, Family family, std::uint8_t min_length,
                                  std::uint8_t max_length) {
  const auto subnet = Prefix::parse(text);
  const bool valid = subnet && subnet->address.family() == family && subnet->length >= min_length &&
                     subnet->length <= max_length && subnet->address.is_unicast() &&
                     !subnet->address.is_loopback();
  return valid ? subnet : std::nullopt;
}

/// Rejects `text` with a specific reason if it has host bits set, and otherwise without a reason.
Verdict reject_subnet(const std::string& text, const std::string& example) {
  if (!is_prefix(text) || Prefix::parse(text)) return false;
  return "expected a network like \"" + example + "\" with no host bits set, got \"" + text + '"';
}

bool is_overlay_state(std::string_view text) {
  if (!text.ends_with(network::kOverlayStatePath)) return false;
  text.remove_suffix(network::kOverlayStatePath.size());
  return http::Url::parse(text).has_value();
}

std::vector<Prefix> read_ranges(Section& network, std::string_view key) {
  std::vector<Prefix> ranges;
  network.each_text(key, "addresses or networks like \"10.0.0.0/8\"", {""},
                    [&](const std::string& text) {
                      const auto range = Prefix::parse(text);
                      if (range) ranges.push_back(*range);
                      return range ? Verdict{true} : reject_subnet(text, "10.0.0.0/8");
                    });
  if (ranges.size() > network::kMaxRanges) {
    network.refuse(key, "expected at most " + std::to_string(network::kMaxRanges) + " ranges");
  }
  return ranges;
}

Config::Networks::Local read_local_settings(Section& network) {
  Config::Networks::Local out{.allow_from = read_ranges(network, "allow_from"),
                              .no_masquerade = read_ranges(network, "no_masquerade"),
                              .dns_search = {}};
  std::vector<std::string> search;
  network.each_text("dns_search", "domain names like \"marathon.mesos\"", {""},
                    [&search](const std::string& text) {
                      search.push_back(text);
                      return is_zone_name(text);
                    });
  if (search.size() > network::kMaxResolverWords) {
    network.refuse("dns_search",
                   "expected at most " + std::to_string(network::kMaxResolverWords) + " domains");
  }
  if (network.has("dns_search")) out.dns_search = std::move(search);
  return out;
}

void read_network(Section network, Section& items, const std::string& name, Config::Networks& out) {
  // The name is also a command-line argument and a file name.
  if (name.starts_with('-') || name.starts_with('.')) {
    items.refuse(name,
                 "a network name cannot start with '-' or '.'; start it with a letter or digit");
  }
  if (!network::is_network_name(name) || name.size() > cluster::kMaxNetworkName ||
      std::ranges::find(kReservedNetworkNames, name) != kReservedNetworkNames.end()) {
    items.refuse(name,
                 "expected a name of 1 to 13 letters, digits, '-', '_' or '.'; Docker reserves "
                 "host, bridge, default and none");
  }
  std::optional<Prefix> subnet;
  network.one_text("subnet", "an IPv4 network from /8 to /23, like \"9.0.0.0/8\"", {""},
                   [&](const std::string& text) {
                     constexpr std::uint8_t kMinLength = 8;
                     subnet = read_subnet(text, Family::v4, kMinLength, kNodeSubnetLength - 1);
                     return subnet ? Verdict{true} : reject_subnet(text, "9.0.0.0/8");
                   });
  std::optional<Prefix> subnet6;
  network.one_text("subnet6", "an IPv6 /64 network, like \"fd01:b::/64\"", {""},
                   [&](const std::string& text) {
                     constexpr std::uint8_t kLength = 64;
                     subnet6 = read_subnet(text, Family::v6, kLength, kLength);
                     return subnet6 ? Verdict{true} : reject_subnet(text, "fd01:b::/64");
                   });
  bool docker = false;
  network.boolean("docker", docker, {""});
  out.local[name] = read_local_settings(network);
  network.finish();
  if (!subnet) network.refuse("subnet is missing; add one like subnet = \"9.0.0.0/8\"");
  if (out.all.size() >= cluster::kMaxNetworks)
    network.refuse("too many networks; a node supports at most 4");
  out.all.push_back({name, *subnet, subnet6, docker});
}

struct UsedRange {
  std::string key;
  std::string text;
  Prefix range;
};

void add_address(std::vector<UsedRange>& all, const std::string& key, const std::string& text) {
  const auto address = IpAddress::parse(text);
  if (address) all.push_back({key, text, Prefix::whole(*address)});
}

/// Returns the addresses and ranges that an overlay network must not overlap.
std::vector<UsedRange> used_ranges(const Config& config) {
  std::vector<UsedRange> all{
      {"lb.vip_range_v4", config.lb.vip_range_v4, *Prefix::parse(config.lb.vip_range_v4)},
      {"lb.vip_range_v6", config.lb.vip_range_v6, *Prefix::parse(config.lb.vip_range_v6)}};
  for (const auto& own : {config.node.v4, config.node.v6}) {
    if (own) add_address(all, "node.address", own->to_string());
  }
  for (const Peer& peer : config.peers) {
    add_address(all, peer.key, peer.host);
  }
  return all;
}

}  // namespace

void read_networks(Section& root, Config::Networks& out) {
  root.map(
      "network",
      {"[Overlay networks](../guides/networks.md): one `[network.NAME]` each, with `subnet` and "
       "optional `subnet6`, `docker`, `allow_from`, `no_masquerade` and `dns_search`. "
       "`port` (64000) is the tunnel's UDP port; `direct` (`\"off\"`) enables [direct "
       "routes](../guides/routing.md); `adopt` is "
       "the DC/OS overlay state URL",
       {},
       true},
      [&out](Section& items, const std::string& name) {
        if (name == "port") {
          items.integer("port", 1, 65535, out.port, {""});
        } else if (name == "direct" && !items.has_table(name)) {  // a table is a network
          items.choice("direct", {"off", "segment", "routed"}, out.direct, {""});
        } else if (name == "adopt") {
          items.one_text("adopt", "a URL like \"http://leader.mesos:5050/overlay-master/state\"",
                         {""}, [&out](const std::string& text) {
                           out.adopt = text;
                           return is_overlay_state(text);
                         });
          if (const auto url = http::Url::parse_with_path(out.adopt)) {
            items.add_peer("adopt", Peer::Kind::dcos_overlay, url->host, url->port);
          }
        } else {
          read_network(items.table(name), items, name, out);
        }
      });
}

void check_networks(const Config& config, std::string_view file) {
  std::vector<UsedRange> used = used_ranges(config);
  const auto check = [&](const std::string& key, const Prefix& subnet, const std::string& name) {
    for (const UsedRange& other : used) {
      if (!subnet.contains(other.range.address) && !other.range.contains(subnet.address)) continue;
      throw ConfigError{std::string{file} + ": " + key + ": " + subnet.to_string() +
                        " overlaps with " + other.key + " (" + other.text +
                        "); choose a different subnet"};
    }
    used.push_back({name, subnet.to_string(), subnet});
  };
  for (const ContainerNetwork& network : config.networks.all) {
    const std::string name = "network." + network.name;
    check(name + ".subnet", network.subnet, name);
    if (network.subnet6) check(name + ".subnet6", *network.subnet6, name);
  }
}

}  // namespace muster::config
