#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "base/io/netlink.hpp"
#include "base/result.hpp"
#include "lb/io/kernel/driver.hpp"

/// The routes that make Vips reachable, one for the range of each family.
///
/// For nft: `unicast RANGE dev lo proto 109 src NODE`. Without it a node that has no default route
/// answers "network unreachable" before any rule is asked. For IPVS: `local RANGE dev lo proto 110
/// src NODE`, because it takes packets in only where the node takes them for its own; that host
/// ports do not answer on it is the guard's work. Without `src` the kernel would take the Vip
/// itself for the source.
namespace muster::lb::routes {

/// Mark a route as ours (rtm_protocol), and whose of ours; not taken in iproute2's rt_protos.
inline constexpr std::uint8_t kNft = 109;
inline constexpr std::uint8_t kIpvs = 110;

/// Sums up what several parts have changed. One that fails does not keep the others from being
/// done: its error is told at the end, the first if there are more.
class Tally {
 public:
  void add(const Result<std::size_t>& part) {
    if (part) {
      changed_ += *part;
    } else if (!error_) {
      error_ = part.error();
    }
  }
  Result<std::size_t> result() const {
    if (error_) return error_;
    return changed_;
  }

 private:
  std::size_t changed_ = 0;
  ErrorCode error_;
};

struct Route {
  Prefix destination;
  std::optional<IpAddress> source;
  std::uint32_t table = 0;
  std::uint32_t interface = 0;
  std::uint32_t mtu = 0;     // 0: the interface's
  std::uint32_t advmss = 0;  // what tcp tells the other end to send at a time; 0: as the MTU has it
  bool local = false;        // what is sent there is for this node
  friend auto operator<=>(const Route&, const Route&) = default;
};

/// Every route that carries the mark.
Result<std::vector<Route>> ours(netlink::Socket& socket, std::uint8_t mark);

/// Makes `wanted` the only ones with this mark; returns how many were added or removed. A foreign
/// route to the same destination is left alone, and will do. One that the kernel refuses does not
/// keep the others from being changed; the first error is returned.
Result<std::size_t> put(netlink::Socket& socket, std::uint8_t mark,
                        const std::vector<Route>& wanted);

/// Removes the routes with this mark, and returns a description of each.
Result<std::vector<std::string>> remove_all(netlink::Socket& socket, std::uint8_t mark);

/// The interface that packets from an address of this node leave by, and what they may hold. Routes
/// to Vips have to say it: by themselves they would have what fits `lo`. 0: not known.
struct Uplink {
  std::uint32_t interface = 0;
  std::uint32_t mtu = 0;  // at most the overlay network's, because backends may be containers in it
  std::uint32_t tunnel = 0;  // the overlay network's interface; 0: there is none
};
Uplink find_uplink(netlink::Socket& socket, const IpAddress& source);

/// What tcp is to announce there: a backend with a larger MTU than this node's would send what does
/// not arrive. 0: not known.
std::uint32_t segment_size(const Uplink& uplink, Family family);

/// What within `range` other programs' routes lead to this node itself, as those that DC/OS leaves
/// behind do (`local 11.1.2.3 dev lo`). They go before a route to the range, and give a connection
/// the Vip as its source, which no backend elsewhere can answer: a route of ours to each goes
/// before them. The result also includes rejected_prefixes().
Result<std::vector<Prefix>> taken_by_others(netlink::Socket& socket, const Prefix& range);

/// `replace` is for one that differs from ours by its source and metrics only. In table `local`
/// ours are put ahead of others' to the same destination.
enum class Action : std::uint8_t { add, replace, remove };
/// Returns 0 if it was there already, or was not.
Result<std::size_t> change(netlink::Socket& socket, std::uint8_t mark, const Route& route,
                           Action action);

/// The addresses this node talks to others with, by its routing table. Where that does not say, as
/// without a default route: what it was `before`, as long as it has that, else its first one; and
/// one with a network around it rather than one that is alone.
RouteSources find_sources(netlink::Socket& socket, const RouteSources& before);

/// What this node has in `range` that balancing would cut it off from, as `11.3.4.5 of eth0`: an
/// address, or a network that it is in. Empty: nothing, or it cannot be asked.
std::string neighbour_in(netlink::Socket& socket, const Prefix& range);

/// Interface numbers of this namespace's bridges.
Result<std::vector<std::uint32_t>> bridges(netlink::Socket& socket);

/// The networks that this namespace's bridges have addresses in, each with its bridge's name.
Result<std::vector<std::pair<Prefix, std::string>>> bridge_networks(netlink::Socket& socket,
                                                                    Family family);

/// Containers' ports of this namespace's bridges.
struct BridgePort {
  std::string name;
  bool sends_back = false;  // hairpin mode: what came from there may return
};
std::vector<BridgePort> container_ports(netlink::Socket& socket);

/// Index of `lo`, the same in every network namespace (LOOPBACK_IFINDEX).
inline constexpr std::uint32_t kLoopback = 1;

}  // namespace muster::lb::routes
