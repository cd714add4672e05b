#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/endpoint.hpp"
#include "base/prefix.hpp"
#include "lb/core/plan.hpp"
#include "lb/core/policy_scope.hpp"

/// Which rules of ours other programs' firewalls are to hold, so that they let through what they
/// forward on its way to Vips. A packet is dropped by whoever drops it first: an accept in a table
/// of our own would not help.
namespace muster::lb::forward {

/// Chains that ours may stand in. A node has one or two; what makes more is not worth following.
inline constexpr std::size_t kMaxChains = 16;
/// Vips outside the ranges, each of which costs every forwarded packet a rule.
inline constexpr std::size_t kMaxServices = 32;

/// Whose connections are let through.
enum class Way : std::uint8_t {
  to_vips,
  to_containers,  // directly or through a host port
  from_containers,
  // These are for Docker's chains; plan() derives them.
  to_published_ports,  // after DNAT, unless the original destination is in `Accepted::to`
  to_other_bridges,    // from containers, without DNAT; the only rule that drops
  // These are for input chains.
  containers_to_node,  // from muster-cni's interfaces and the tunnel
  docker_to_node,      // from the bridges of `muster network docker`
  direct_to_node,      // over direct routes, to the node's own addresses in the network
  tunnel,              // a tunnel's UDP port, which has its own source filter
};
constexpr bool is_input(Way way) noexcept {
  return way >= Way::containers_to_node;
}

/// Connections that were opened to one of these, in both directions, by what their clients dialled;
/// or by one of these.
struct Accepted {
  Prefix to;
  /// Without it all of `to` is meant.
  std::optional<std::pair<Protocol, Port>> service = {};
  Way way = Way::to_vips;
  friend auto operator<=>(const Accepted&, const Accepted&) = default;
};

/// The connections to masquerade for `lb.outside`, and the VIPs that are closed to other hosts.
struct OutsideClients {
  std::vector<Prefix> clients = {};
  std::vector<Prefix> vips = {};
  std::vector<Prefix> containers = {};  // keep their addresses, even within `clients`
  /// Of the other hosts, only `clients` may use these ranges and the VIPs outside them.
  /// kMaxServices does not apply, because the accept rules for containers also open the VIPs of
  /// containers.
  std::vector<Prefix> restricted_ranges = {};
  std::vector<Vip> restricted_vips = {};
  std::vector<IpAddress> node = {};  // other hosts connect through these addresses' interfaces
  bool restricts() const noexcept { return !restricted_ranges.empty() || !restricted_vips.empty(); }
  friend bool operator==(const OutsideClients&, const OutsideClients&) = default;
};

struct Acceptance {
  std::vector<Accepted> all;
  std::size_t beyond = 0;  // Vips there was no room for
  /// What is forwarded to a Vip has been translated before it comes there: so all drivers do but
  /// ipvs, where answers alone are forwarded.
  bool translated = false;
  OutsideClients outside = {};
  bool empty() const noexcept { return all.empty(); }
  friend bool operator==(const Acceptance&, const Acceptance&) = default;
};
/// The ranges, and what is served outside of them.
Acceptance accept(const std::optional<Prefix>& range_v4, const std::optional<Prefix>& range_v6,
                  const AppliedTable& served);

/// The traffic of the overlay networks.
struct OverlayTraffic {
  std::vector<Prefix> ranges = {};
  bool docker_bridges = false;
  std::optional<Endpoint> tunnel = {};
  bool direct_routes = false;
  PolicyScope policy = {};
  friend bool operator==(const OverlayTraffic&, const OverlayTraffic&) = default;
};
/// Adds containers' connections in both directions, including those to the node itself.
void accept_containers(const OverlayTraffic& overlay, Acceptance& acceptance);
/// Adds the UDP port of direct return.
void accept_return_tunnel(Acceptance& acceptance);

/// What a rule of ours says of itself, and is known by: `muster: VIPs 11.0.0.0/8`. `tag` is the
/// name of our table.
std::string note_of(std::string_view tag, const Accepted& accepted);
bool is_note(std::string_view tag, std::string_view text);

/// A chain of somebody else's.
struct Chain {
  bool on_forward = false;    // a base chain of type filter there
  bool on_input = false;      // a base chain of type filter on the input hook
  bool policy_drops = false;  // what comes to its end is dropped
  bool drops = false;         // a rule drops or rejects
  bool drops_rest = false;    // a rule does so whatever comes
  /// Ahead of those a rule accepts all that anybody has translated: firewalld's first but one.
  bool accepts_translated = false;
  std::set<std::string> jumps;
  std::set<std::string> jumps_always;
  /// Rules of ours by what they say of themselves; a copy has a handle of its own.
  std::multimap<std::string, std::uint64_t> ours;
  /// The handle of the last rule that jumps to one of Docker's chains.
  std::optional<std::uint64_t> last_docker_jump;
  /// muster's rules that precede such a jump, or that follow a drop in one of Docker's chains.
  std::set<std::uint64_t> misplaced;
};

enum class Kind : std::uint8_t { ip, ip6, inet };
std::string_view to_string(Kind kind) noexcept;

struct Table {
  Kind kind = Kind::ip;
  std::string name;
  std::map<std::string, Chain> chains;
};

/// Filters the connections to Docker's bridges. Since Docker 28, it drops unpublished ports.
inline constexpr const char* kDockerPortsChain = "DOCKER";
/// Drops packets between Docker's bridges. Internal networks are isolated in another chain.
inline constexpr const char* kDockerIsolationChain = "DOCKER-ISOLATION-STAGE-2";

/// Includes DOCKER-USER, which has the operator's rules.
constexpr bool is_docker_chain(std::string_view name) noexcept {
  return name.starts_with("DOCKER");
}

struct Edit {
  std::size_t table = 0;  // by its index
  std::string chain;
  std::vector<Accepted> add;  // in this order, after Chain::last_docker_jump or at the head
  std::vector<std::uint64_t> remove;
};

struct Plan {
  std::vector<Edit> edits;
  /// Chains that hold ours once the edits are carried out.
  std::vector<std::pair<std::size_t, std::string>> standing;
  /// Chains that drop what they do not know, and are not among those.
  std::vector<std::pair<std::size_t, std::string>> dropping;
  std::size_t beyond = 0;  // chains there was no room for
};

/// Puts accept rules into each base chain that can drop, after its jumps to Docker's chains, so
/// that DOCKER-USER and Docker's isolation apply first. Two of Docker's chains get rules that
/// exempt only VIPs, published ports and the overlay. An empty acceptance removes all rules.
/// A chain that accepts translated packets cannot drop them. Rules for input go only into chains
/// that drop by default, so that they do not override a blocklist.
Plan plan(const std::vector<Table>& tables, const Acceptance& acceptance, std::string_view tag);

}  // namespace muster::lb::forward
