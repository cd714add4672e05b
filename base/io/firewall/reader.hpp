#pragma once

#include <cstdint>
#include <cstring>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/io/netlink.hpp"
#include "base/result.hpp"

/// Reads other programs' nftables and iptables-nft rules. Errors are the kernel's.
namespace muster::firewall {

struct Expression {
  std::string_view name;
  netlink::Bytes data;

  std::uint32_t number(std::uint16_t type) const;  // 0 if the attribute is missing
  netlink::Bytes constant(std::uint16_t type) const;
  /// Returns the name of an iptables match or target, or an empty string.
  std::string_view extension() const;
  netlink::Bytes extension_data() const;
  template <class Info>
  std::optional<Info> extension_info() const {
    Info info{};
    if (extension_data().size() < sizeof info) return std::nullopt;
    std::memcpy(&info, extension_data().data(), sizeof info);
    return info;
  }
};

/// A view of the attributes of a rule's netlink message.
struct Rule {
  netlink::Bytes attributes;

  std::string chain() const;
  std::uint64_t handle() const;
  std::string comment() const;
  std::vector<Expression> expressions() const;
};

struct Chain {
  std::optional<std::uint32_t> hook;  // NF_INET_*, of a base chain
  std::int32_t priority = 0;
  std::string type;  // filter, nat or route
  bool policy_drops = false;
};
using TableKey = std::pair<std::uint8_t, std::string>;  // NFPROTO_* and the name
using Chains = std::map<std::string, Chain>;

/// Returns the chains of all ip, ip6 and inet tables except muster's.
Result<std::map<TableKey, Chains>> read_chains(netlink::Socket& socket);

/// Returns the flags (NFT_TABLE_F_*) of all tables.
Result<std::map<TableKey, std::uint32_t>> read_table_flags(netlink::Socket& socket);

/// Calls `each` for the rules of one chain, or of the whole table if `chain` is empty. If the
/// dump is interrupted, calls `restart` and begins again. A missing table has no rules.
Result<void> read_rules(netlink::Socket& socket, const TableKey& table, std::string_view chain,
                        const std::function<void()>& restart,
                        const std::function<void(const Rule&)>& each);

/// Returns true if iptables-legacy has a NAT table, whose rules muster cannot read.
bool has_legacy_nat();

}  // namespace muster::firewall
