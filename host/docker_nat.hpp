#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/io/netlink.hpp"
#include "network/io/firewall/firewall_rule.hpp"

namespace muster::host {

/// Returns true if iptables-legacy has a NAT table, whose rules muster cannot read.
bool has_legacy_nat();

/// A snapshot of other programs' IPv4 tables that have a NAT chain on the postrouting hook, and of
/// Docker's filter table.
class SourceNatRules {
 public:
  /// Returns nothing if the rules are unreadable, or if Docker may keep its rules elsewhere: in
  /// iptables-legacy, or in the table of its nftables backend.
  static std::optional<SourceNatRules> read();

  /// Returns true if a rule may translate the packet's source, or explicitly accepts the packet
  /// without translation.
  bool handles(const network::firewall::Packet& packet) const;
  /// Returns true if Docker drops the forwarded packet, as it does for an internal network.
  bool is_dropped_by_docker(const network::firewall::Packet& packet) const;

 private:
  using Rule = std::vector<std::uint8_t>;  // its expressions
  struct Table {
    std::vector<std::string> nat_chains;  // the base chains on the postrouting hook
    std::map<std::string, std::vector<Rule>> rules;
  };

  static bool chain_handles(const Table& table, const std::string& chain,
                            const network::firewall::Packet& packet,
                            std::set<std::string>& visited);

  std::map<std::pair<std::uint8_t, std::string>, Table> tables_;  // by family and name
};

}  // namespace muster::host
