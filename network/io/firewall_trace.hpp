#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/io/netlink.hpp"
#include "base/result.hpp"
#include "network/io/firewall_rule.hpp"

/// Finds the chains of the host's firewall that drop a packet, by evaluating their rules. A real
/// probe would have to come from a container's namespace, which the daemon may not enter.
namespace muster::network::firewall {

/// A larger ruleset is not evaluated.
inline constexpr std::size_t kMaxTracedRules = 200'000;

struct ChainName {
  std::string family;  // ip, ip6 or inet
  std::string table;
  std::string chain;
  friend auto operator<=>(const ChainName&, const ChainName&) = default;
};

/// A snapshot of other programs' tables that filter on the input or forward hook.
class Ruleset {
 public:
  /// Errors: the kernel's, or E2BIG above kMaxTracedRules.
  static Result<Ruleset> read();

  /// Returns the base chains that certainly drop the packet. A chain in which any rule might accept
  /// the packet is not included.
  std::vector<ChainName> dropping_chains(const Packet& packet);

 private:
  struct Chain {
    std::optional<std::uint32_t> hook;  // of a base chain of type filter
    bool policy_drops = false;
    std::vector<std::vector<std::uint8_t>> rules;
  };
  using TableKey = std::pair<std::uint8_t, std::string>;  // family and name
  using Table = std::map<std::string, Chain>;
  class Trace;

  explicit Ruleset(netlink::Socket socket) : socket_{std::move(socket)} {}
  Result<void> read_chains();
  Result<void> read_rules(const TableKey& key, Table& table);

  netlink::Socket socket_;
  std::map<TableKey, Table> tables_;
  std::size_t rule_count_ = 0;
};

}  // namespace muster::network::firewall
