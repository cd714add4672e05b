#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/io/firewall/rule.hpp"

/// Finds the chains of other programs that block a packet, by evaluating their rules. The result is
/// a prediction: use it as advice, or to explain a failure that was observed.
namespace muster::firewall {

/// Has the operator's rules on a host with Docker. `lb.forward_accept` does not override them.
inline constexpr const char* kDockerUserChain = "DOCKER-USER";

/// The options of firewall-cmd that accept the traffic from muster-cni's interfaces and the tunnel.
inline constexpr const char* kTrustOverlayInterfaces = "--zone=trusted --add-interface=mu+";

struct ChainName {
  std::string family;  // ip, ip6 or inet
  std::string table;
  std::string chain;
  bool is_nat = false;
  bool is_owned = false;  // only the program that created the table can change it

  std::string to_string() const { return family + ' ' + table + ' ' + chain; }
  /// Returns how to allow traffic in the program that manages the table, or nothing if the operator
  /// can add a rule directly. Each option is for one call of firewall-cmd.
  std::optional<std::string> fix_in_owner(const std::vector<std::string>& firewalld_options) const;
  friend auto operator<=>(const ChainName&, const ChainName&) = default;
};

/// A snapshot of other programs' active tables. It reads a table's rules when it first needs them,
/// and skips a table that is unreadable or has too many rules.
class Ruleset {
 public:
  static Result<Ruleset> read();

  /// Returns the base chains on `hook` (NF_INET_*) that certainly drop the packet, or translate its
  /// destination. For a packet with `before_dnat`, it also returns those that hide it from
  /// conntrack. A chain in which any rule might accept the packet is not included. If
  /// DOCKER-USER drops the packet, it is returned instead of its base chain.
  std::vector<ChainName> blocking_chains(const Packet& packet, std::uint32_t hook);
  /// Returns true if a rule may translate the packet's source, or explicitly exempts the packet.
  bool may_translate_source(const Packet& packet);

 private:
  struct Table {
    Chains chains;
    bool is_owned = false;
    std::optional<std::map<std::string, std::vector<std::vector<std::uint8_t>>>> rules = {};
  };
  class Trace;

  explicit Ruleset(netlink::Socket socket) : socket_{std::move(socket)} {}
  std::vector<ChainName> trace_hook(const Packet& packet, std::uint32_t hook);
  bool bypasses_conntrack(Packet packet);

  netlink::Socket socket_;
  std::map<TableKey, Table> tables_;
};

}  // namespace muster::firewall
