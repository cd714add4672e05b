#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "base/endpoint.hpp"
#include "base/io/firewall/reader.hpp"

/// Evaluates one nftables or iptables-nft rule for a hypothetical packet. A condition that cannot
/// be evaluated, such as a rate limit, yields Match::maybe instead of a guess.
namespace muster::firewall {

/// The first packet of a connection, or the first response.
struct Packet {
  IpAddress source;
  IpAddress destination;  // after DNAT
  std::string in;         // interface
  std::string out = {};   // interface; empty if the packet is for the node itself
  Protocol protocol = Protocol::tcp;
  std::optional<std::uint16_t> port = {};    // of the destination; empty stands for any port
  std::uint16_t source_port = 49152;         // the default is from the ephemeral range
  std::optional<Endpoint> before_dnat = {};  // the destination that the client used
  bool is_response = false;
  /// `destination` is known to be an address of this host. Otherwise its type is unknown.
  bool has_local_destination = false;
  bool is_untracked = false;  // conntrack has not seen it
};

enum class Match : std::uint8_t { no, maybe, yes };

struct Verdict {
  enum class Kind : std::uint8_t {
    next_rule,
    accept,
    drop,
    jump,
    go_to,
    leave_chain,
    translate,  // NAT of the source or the destination
    unknown,    // a verdict map whose key is unknown
  };
  Kind kind = Kind::next_rule;
  std::string chain = {};
};

struct RuleResult {
  Match match = Match::yes;
  Verdict verdict = {};
  bool untracks = false;  // certainly applies `notrack`, or a separate conntrack zone
};

/// Looks up a key in a set or verdict map of the rule's table. `key` holds the known bytes from the
/// source register onward, which may be more or fewer than the set's key has.
using SetLookup = std::function<RuleResult(std::string_view set, netlink::Bytes key)>;

RuleResult evaluate_rule(const Rule& rule, const Packet& packet, const SetLookup& lookup);

/// Evaluates a rule for all packets together, or for all packets whose destination was translated.
RuleResult evaluate_for_all(const Rule& rule, bool only_translated = false);

/// Decodes the verdict in NFTA_IMMEDIATE_DATA or NFTA_SET_ELEM_DATA.
Verdict decode_verdict(netlink::Bytes data);

Match evaluate_xt_match(const Expression& match, const Packet& packet);

}  // namespace muster::firewall
