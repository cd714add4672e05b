#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/endpoint.hpp"
#include "base/io/netlink.hpp"

/// Evaluates one nftables or iptables-nft rule for a hypothetical packet. A condition that cannot
/// be evaluated, such as a rate limit, yields Match::maybe instead of a guess.
namespace muster::network::firewall {

/// The first packet of a connection.
struct Packet {
  IpAddress source;
  IpAddress destination;  // after DNAT
  std::string in;         // interface
  std::string out = {};   // interface; empty if the packet is for the node itself
  Protocol protocol = Protocol::tcp;
  std::optional<std::uint16_t> port = {};  // of the destination; empty stands for any port
  std::optional<IpAddress> before_dnat = {};
  bool tracked = true;  // by conntrack
  /// The packet needs muster's DNAT, so a rule that untracks or translates it counts as a drop.
  bool needs_conntrack = false;
  bool needs_translation = false;
  /// The packet is the first response instead, and `port` is its source port.
  bool is_response = false;
  /// `destination` is known to be an address of this host. Otherwise its type is unknown.
  bool has_local_destination = false;
};

enum class Match : std::uint8_t { no, maybe, yes };

struct Verdict {
  enum class Kind : std::uint8_t { next_rule, accept, drop, jump, go_to, leave_chain };
  Kind kind = Kind::next_rule;
  std::string chain = {};
};

struct RuleResult {
  Match match = Match::yes;
  Verdict verdict = {};
};

/// Looks up a key in a set or verdict map of the rule's table. `key` holds the known bytes from the
/// source register onward, which may be more or fewer than the set's key has.
using SetLookup = std::function<RuleResult(std::string_view set, netlink::Bytes key)>;

/// `expressions` is the rule's NFTA_RULE_EXPRESSIONS.
RuleResult evaluate_rule(netlink::Bytes expressions, const Packet& packet, const SetLookup& lookup);

/// Decodes the verdict in NFTA_IMMEDIATE_DATA or NFTA_SET_ELEM_DATA.
Verdict decode_verdict(netlink::Bytes data);

/// Evaluates an iptables match extension. `data` is the expression's NFTA_EXPR_DATA.
Match evaluate_xt_match(netlink::Bytes data, const Packet& packet);

/// The source port of every test packet, from the ephemeral range.
inline constexpr std::uint16_t kSourcePort = 49152;

}  // namespace muster::network::firewall
