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
#include "network/io/firewall/firewall_rule.hpp"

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

/// `all` omits the tables that have only NAT chains after muster's, and `all_with_nat` keeps them.
enum class Hooks : std::uint8_t { input_and_forward, all, all_with_nat };

/// Selects the base chains of a hook by their position relative to muster's DNAT.
enum class Stage : std::uint8_t {
  any,                 // all filter chains
  before_conntrack,    // untracking a packet also blocks it
  before_translation,  // also the NAT chains that precede muster's
  after_translation,
  translation,  // only the NAT chains, of any priority; translating a packet blocks it
};

/// A snapshot of other programs' active tables that have base chains on the selected hooks.
class Ruleset {
 public:
  /// Errors: the kernel's, or E2BIG above kMaxTracedRules.
  static Result<Ruleset> read(Hooks hooks = Hooks::input_and_forward);

  /// Returns the base chains that certainly drop the packet. A chain in which any rule might accept
  /// the packet is not included.
  std::vector<ChainName> dropping_chains(const Packet& packet);
  /// Returns the first such chain on any hook (NF_INET_*). Before translation, a chain also blocks
  /// a packet by untracking or translating it.
  std::optional<ChainName> find_blocking_chain(const Packet& packet, std::uint32_t hook,
                                               Stage stage);
  /// Returns a base chain on the hook whose policy is to drop.
  std::optional<ChainName> find_default_drop(Family family, std::uint32_t hook) const;

 private:
  struct Chain {
    std::optional<std::uint32_t> hook;  // of a base chain
    std::int32_t priority = 0;
    bool is_nat = false;
    bool policy_drops = false;
    std::vector<std::vector<std::uint8_t>> rules;
  };
  using TableKey = std::pair<std::uint8_t, std::string>;  // family and name
  using Table = std::map<std::string, Chain>;
  class Trace;

  explicit Ruleset(netlink::Socket socket) : socket_{std::move(socket)} {}
  Result<void> read_chains(Hooks hooks);
  std::vector<ChainName> blocking_chains(Packet packet, std::uint32_t hook, Stage stage);
  Result<void> read_rules(const TableKey& key, Table& table);

  netlink::Socket socket_;
  std::map<TableKey, Table> tables_;
  std::size_t rule_count_ = 0;
};

}  // namespace muster::network::firewall
