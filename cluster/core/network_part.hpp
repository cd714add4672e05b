#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/container_network.hpp"
#include "base/gossip_tags.hpp"
#include "base/member.hpp"

namespace muster::cluster {

/// Per node, because the size of a member's metadata is limited.
inline constexpr std::size_t kMaxNetworks = 4;
inline constexpr std::size_t kMaxNetworkName = 13;

/// A node's announcement of the overlay networks that it participates in.
struct NetworkPart {
  struct SubnetRequest {
    std::string name;
    std::uint32_t settings = 0;  // see settings_of()
    unsigned subnets = 1;        // the number of subnets that the node needs
    unsigned used = 0;           // approximate number of addresses in use
    bool draining = false;       // see kDrainingKey
    friend bool operator==(const SubnetRequest&, const SubnetRequest&) = default;
  };
  IpAddress address;       // the node's tunnel endpoint
  std::uint16_t mtu = 0;   // of the interface that has the address
  std::uint16_t port = 0;  // the tunnel's UDP port
  std::vector<SubnetRequest> networks;
  /// The node's offer of direct routes, or empty. It shares a tag with the port, because a member
  /// has few metadata keys.
  std::string direct = {};

  const SubnetRequest* find(std::string_view network) const;
  friend bool operator==(const NetworkPart&, const NetworkPart&) = default;
};

/// Returns a hash of the settings, so that nodes can detect a configuration mismatch.
std::uint32_t settings_of(const ContainerNetwork& network);

std::map<std::string, std::string> to_metadata(const NetworkPart& part);
/// Returns nothing if the member does not participate or its announcement is invalid.
std::optional<NetworkPart> network_part(const Member& member);

}  // namespace muster::cluster
