#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/endpoint.hpp"
#include "base/prefix.hpp"
#include "base/result.hpp"

/// `node.json` describes this node's networks to muster-cni. The daemon replaces it atomically on
/// every change and keeps it on exit, so containers can start while the daemon is stopped. It
/// contains no commands or paths, because the plugin runs as root and the daemon does not.
namespace muster::network {

/// Below the daemon's `state.directory`.
inline constexpr std::string_view kStateSubdirectory = "network";
inline constexpr std::string_view kNodeFile = "node.json";
/// The plugin's directory, unless the CNI configuration sets `folder`.
inline constexpr std::string_view kDefaultDirectory = "/var/lib/muster/network";

inline constexpr std::size_t kMaxNodeFileBytes = std::size_t{64} << 10;
inline constexpr std::size_t kMaxNetworks = 16;
inline constexpr std::size_t kMaxSubnets = 8;  // of one node in one network
inline constexpr std::size_t kMaxName = 64;
inline constexpr std::size_t kMaxRanges = 64;         // in `allow_from` and in `no_masquerade`
inline constexpr std::size_t kMaxResolverWords = 32;  // search domains, options or name servers
inline constexpr std::size_t kMaxUplinkBridges = 64;
inline constexpr std::uint16_t kMinMtu = 576;
inline constexpr std::uint16_t kMinMtu6 = 1280;

/// This node's view of one network.
struct NodeNetwork {
  std::string name;  // as in the CNI file, and in an app's `networks`
  /// The cluster-wide range. Traffic to other destinations is masqueraded.
  Prefix cluster;
  std::optional<Prefix> cluster6;
  /// This node's IPv4 subnets, in allocation order. While there are none, ADD fails with a
  /// retryable error. The node's address is the node_address() of the first.
  std::vector<Prefix> subnets;
  std::optional<Prefix> subnet6;         // for the containers of all of `subnets`
  bool docker = false;                   // the upper half of each subnet is for Docker's containers
  std::uint16_t mtu = 0;                 // of the containers' interfaces
  std::optional<IpAddress> name_server;  // the local daemon; empty if DNS is disabled
  /// Another node's daemon, which responds while the local one is stopped.
  std::optional<IpAddress> second_name_server = {};
  /// The containers' search domains. If unset, they use the node's.
  std::optional<std::vector<std::string>> dns_search = {};
  /// Sources outside the cluster that may open connections to container addresses.
  std::vector<Prefix> allow_from = {};
  /// Destinations outside the cluster that see the containers' own addresses.
  std::vector<Prefix> no_masquerade = {};

  friend bool operator==(const NodeNetwork&, const NodeNetwork&) = default;
};

enum class PolicyMode : std::uint8_t { off, audit, enforce };
std::string_view to_string(PolicyMode mode) noexcept;
std::optional<PolicyMode> parse_policy_mode(std::string_view text) noexcept;

struct NodeFile {
  std::vector<NodeNetwork> networks;
  /// The bridges that connect this node to other hosts. All other bridges have only local
  /// containers and virtual machines behind them, which may connect to the networks.
  std::vector<std::string> uplink_bridges = {};
  /// The interface on which other nodes' containers may arrive without the tunnel, if any.
  std::string direct_interface = {};
  /// Why the daemon has not set up the overlay. If it is not empty, muster-cni fails with it.
  std::string refusal = {};
  PolicyMode policy_mode = PolicyMode::off;  // the mode in effect
  /// `policy.mode` is `auto`, so muster-cni applies labels even while `policy_mode` is `off`.
  bool policy_auto = false;
  /// The cluster has had a policy label since `policy.mode` was last `off`.
  bool policy_labels_seen = false;
  /// The networks that have task labels in the last known state; see new_containers.hpp.
  std::vector<std::string> policy_task_label_networks = {};
  /// Sources that network policy allows for every container.
  std::vector<Prefix> policy_always = {};
  bool policy_default_deny = false;
  std::vector<std::string> policy_egress_deny = {};  // valid input of parse_egress_entry()
  /// This node's addresses outside the overlay, if there are egress blocks.
  std::vector<Prefix> policy_own_addresses = {};

  const NodeNetwork* find(std::string_view name) const noexcept;
  friend bool operator==(const NodeFile&, const NodeFile&) = default;
};

/// Accepts up to kMaxName letters, digits, `-`, `_` and `.`, which are valid in Mesos, Docker and
/// TOML.
bool is_network_name(std::string_view name) noexcept;

/// Returns the first validation error, such as "networks[0].mtu: expected …", or an empty string.
std::string validation_error(const NodeFile& file);

/// Requires a file without validation errors.
std::string encode(const NodeFile& file);
/// Ignores unknown keys, which later versions may add. The error is a message for the user.
Result<NodeFile, std::string> decode_node_file(std::string_view json);

}  // namespace muster::network
