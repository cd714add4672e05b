#pragma once

#include <string>

#include "tests/scenarios/lb_fixture.hpp"

/// Firewall commands for scenarios. They use iptables when testing the iptables guard, whose kernel
/// has no nf_tables, and nft otherwise.
namespace muster::lb {

inline std::string firewall_command(const std::string& nft, const std::string& iptables) {
  return on_iptables() ? iptables : "nft '" + nft + "'";
}

/// Returns a command that drops all packets to `address`. stop_dropping() reverts it.
inline std::string drop_packets_to(const std::string& address) {
  return firewall_command(
      "table ip dead { chain in { type filter hook input priority 0; ip daddr " + address +
          " drop; }; }",
      "iptables-legacy -A INPUT -d " + address + " -j DROP");
}
inline std::string stop_dropping() {
  return firewall_command("delete table ip dead", "iptables-legacy -F INPUT");
}

/// Returns a command that lists all rules and sets, without counters and timestamps.
inline std::string list_rules() {
  if (!on_iptables()) return "nft -s list ruleset";
  return "for p in iptables ip6tables; do $p-legacy-save | grep -v '^#' | sed 's/ \\[.*//'; done; "
         "ipset -s save | sed 's/ initval.*//'";
}
/// Returns a command that lists muster's sets.
inline std::string list_our_sets() {
  return on_iptables() ? "ipset list" : "nft list table ip " + our_table();
}

}  // namespace muster::lb
