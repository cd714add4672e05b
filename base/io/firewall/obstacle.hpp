#pragma once

#include <optional>
#include <string>

#include "base/io/firewall/ruleset.hpp"

namespace muster::firewall {

/// A connection that starts on this host, or that the host forwards.
struct Connection {
  Protocol protocol;
  IpAddress client;
  Endpoint destination;
  Endpoint backend;  // equals `destination` unless that is a VIP
  std::optional<Port> client_port = {};
  std::string client_link = {};     // empty for a process on this host
  bool uses_ipvs = false;           // IPVS takes a container's packet in the input hook
  bool needs_source_nat = false;    // other hosts have no route to the client
  bool has_forward_accept = false;  // lb.forward_accept is on, so it is no fix
};

/// The fix for a bridge without masquerading.
inline constexpr const char* kMasqueradingFix =
    "if a firewall reload has deleted Docker's rules, run `sudo systemctl restart docker`; if "
    "Docker has \"ip-masq\" or \"iptables\" set to false, remove that setting or add the subnet "
    "to lb.outside; if the subnet is routed, mark it with `iptables -t nat -A POSTROUTING -s "
    "SUBNET -j ACCEPT`";

struct Egress {
  std::string link;  // `lo` for an address of this host
  std::string kind;  // for example, bridge
  std::optional<IpAddress> source;
};
/// Returns the interface of the route to `address`. A routing rule for `source` applies only if the
/// host has no other route.
std::optional<Egress> find_egress(const IpAddress& address,
                                  const std::optional<IpAddress>& source = {});

/// Follows connections through the host's routes, sysctls and firewall. It caches its lookups.
class ObstacleFinder {
 public:
  /// Returns the cause and the fix, such as "firewall chain inet a b blocks them; ...". Returns
  /// nothing if the rules are unreadable.
  std::optional<std::string> find(const Connection& connection);

 private:
  const std::optional<Egress>& egress(const IpAddress& address, const IpAddress& source);

  Result<Ruleset> rules_ = Ruleset::read();
  std::map<IpAddress, std::optional<Egress>> routes_;
};

}  // namespace muster::firewall
