#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/endpoint.hpp"
#include "base/time.hpp"
#include "config/config.hpp"

namespace muster::daemon {

/// The address by which others reach this node, where the configuration does not name it.
struct OwnAddress {
  IpAddress address;
  std::string why;    // "this node reaches 10.0.0.1 (gossip.join) from it"
  bool sure = false;  // by the way to somebody whom the configuration names, not to anybody
};

/// Somebody whom this node has to reach.
struct Peer {
  std::string host;  // an address or a name
  std::string option;
  friend bool operator==(const Peer&, const Peer&) = default;
};

/// Whom the configuration names, in the order that counts: first those of gossip.join, then the
/// masters; of each, addresses before names.
std::vector<Peer> named_peers(const Config&);

/// What the kernel would send from to the first of `peers` that it has a way to, or else to
/// anybody; never a loopback address. Nothing is sent to them. Names are looked up, which blocks
/// for `patience` at most, all together; 0: only addresses count.
std::optional<OwnAddress> find_own_address(const std::vector<Peer>& peers, Duration patience);

/// How long a start waits for names.
inline constexpr Duration kFindAddress{2'000};

/// The configuration with node.found filled in, where node.address is not set.
Config with_own_address(Config);

/// Where gossip listens, at least one: gossip.listen, or this node's own addresses, or loopback.
std::vector<Endpoint> gossip_listen(const Config&);

}  // namespace muster::daemon
