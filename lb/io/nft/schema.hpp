#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "base/endpoint.hpp"
#include "base/io/netlink.hpp"
#include "lb/core/plan.hpp"
#include "lb/io/kernel/driver.hpp"
#include "lb/io/nft/rules.hpp"

/// The shape of our nf_tables tables, one for each family; lb/README.md shows it as `nft` prints
/// it. Written over netlink as a whole, because nft(8) would fill the timeout policy with
/// values of its own, and because a change of shape has to take the elements along.
namespace muster::lb::nft {

/// Increment it if existing tables must be replaced. New rules and additional sets need no new
/// version.
inline constexpr unsigned kSchemaVersion = 7;

/// Each protocol has these sets. Packets fill `used`: it contains a VIP for kUsedTimeout after each
/// new connection.
enum class Set : std::uint8_t { vips, slots, refused, paused, used };
inline constexpr std::chrono::milliseconds kUsedTimeout = std::chrono::hours{1};
std::string set_name(Set set, Protocol protocol);
std::string classes_name(Protocol protocol);
/// The timeout policy of balanced flows.
std::string timeouts_name(Protocol protocol);
/// Where each client of a Vip with affinity is sent, filled by packets.
std::string affinity_name(Protocol protocol);
inline constexpr std::string_view kHairpinSet = "hairpin";
inline constexpr std::string_view kBridgesSet = "bridges";
/// The base chain that masquerades the flows in these two sets.
inline constexpr std::string_view kMasqueradeHook = "postrouting";
/// This chain exists only with SchemaOptions::minimal_events.
inline constexpr std::string_view kFirstResponseChain = "first_response";
/// The ports of VIPs outside the range. A port stays until the table is replaced.
inline constexpr std::string_view kOutsidePortsSet = "outside_ports";

/// Returns the selector of the size class that serves `selector`; see counted_vips.hpp.
inline Selector class_selector(Selector selector) noexcept {
  if (selector.policy == Policy::least_connections) selector.policy = Policy::random;
  return selector;
}

/// How a selector is kept in `vips`: nft prints it as a traffic class in hex, affinity and policy
/// (a digit each), a colon, the size.
std::uint32_t class_id(const Selector& selector) noexcept;
std::optional<Selector> selector_of(std::uint32_t class_id) noexcept;

struct SchemaOptions {
  std::string table;
  Family family = Family::v4;
  std::optional<Prefix> range;
  bool syn_failover = true;
  bool events = true;  // with SYN failover: the kernel can tell of connections that end
  /// With `events`: the kernel reports only the end of unanswered flows. This would hide VIP flows
  /// from other subscribers, so it requires net.netfilter.nf_conntrack_events = 0. The table's
  /// comment does not depend on it, so a change rewrites the rules in place.
  bool minimal_events = false;
  /// False in container namespaces. Their nodes have containers, so nearly all need the hook.
  bool is_masquerade_hook_optional = true;
  friend bool operator==(const SchemaOptions&, const SchemaOptions&) = default;
};

/// The table's comment. Says which schema it has, so that another one is recognised.
std::string schema_comment(const SchemaOptions& options);

/// Whether a class with affinity is among them.
bool has_affinity(const std::set<SizeClass>& classes, Family family, Protocol protocol);

/// Appends the messages that create the table, without elements of Vips and without size classes.
/// The caller has opened the batch, and removes what was there before.
void write_schema(netlink::Writer& out, netlink::Socket& socket, const SchemaOptions& options);

/// The rules that cost each packet of the host, and that only some VIPs need. A table gets each
/// group with the first such VIP, and keeps it.
struct OptionalRules {
  bool outside = false;     // for VIPs outside the range
  bool udp = false;         // the hooks that correct the source of UDP responses
  bool masquerade = false;  // kMasqueradeHook, for the first element of `hairpin` or `bridges`
};
void write_optional_rules(netlink::Writer& out, netlink::Socket& socket,
                          const SchemaOptions& options, const OptionalRules& rules);

/// Appends the messages for the rules of one size class: one chain and its way in. Written when
/// the first Vip needs it; all of them at once would take 40 ms and fill 3,000 lines of listing.
/// The first with affinity of its family and protocol also brings what they share.
void write_class(netlink::Writer& out, netlink::Socket& socket, const SchemaOptions& options,
                 const SizeClass& size_class, bool first_with_affinity);

}  // namespace muster::lb::nft
