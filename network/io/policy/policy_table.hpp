#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/io/netlink.hpp"
#include "base/io/nft/owned_table.hpp"
#include "base/io/nft/table_names.hpp"
#include "base/result.hpp"
#include "network/core/policy.hpp"
#include "network/io/policy/policy_reader.hpp"
#include "network/io/state_directory.hpp"

namespace muster::network {

using nft::kPolicyTable;

/// Per family and CallerKind. Until the daemon has emptied a full set, further denials are counted,
/// but not attributed.
inline constexpr std::uint32_t kMaxKernelDenials = 4096;

/// The group of each container address. The group is empty for a container that has none.
using Memberships = std::map<IpAddress, std::string>;
/// New groups of addresses. An address without a value no longer belongs to a container.
using MembershipChanges = std::map<IpAddress, std::optional<std::string>>;

/// The callers that only the daemon knows. While a part is incomplete, the kernel's elements are
/// kept, because they may be newer.
struct PolicyPeers {
  Memberships containers;  // without the addresses of this node's muster-cni
  RemoteContainers protected_containers;
  bool containers_complete = false;
  NodeAddresses nodes;
  std::set<IpAddress> edges;
  std::set<IpAddress> relays;
  bool nodes_complete = false;
};

enum class NodeChange : std::uint8_t {
  permissive,   // all open connections are still allowed
  restrictive,  // some may not be
};

/// The nftables tables of network policy (`nft list table ip muster_policy`). After DNAT, a verdict
/// map sends each new connection to the chain of its destination, which has one rule for each
/// allowed source. A group is a set of addresses.
///
/// muster-cni adds the local containers, and the daemon everything else. Either one restores a
/// missing table. Not thread-safe. Errors are the kernel's error codes.
class PolicyTable {
 public:
  /// Opens sockets in the calling thread's network namespace.
  static Result<PolicyTable> open();

  /// Returns false if the IPv4 table is missing or unreadable.
  bool exists();
  /// Applies the labels of a new container, whose file must already exist.
  Result<void> add(const NodeFile& node, const ContainerFile& container,
                   const StateDirectory& directory);
  /// Returns true if the container has no group, or its chain is in effect.
  bool protects(const NodeFile& node, const ContainerFile& container);

  /// Makes the tables match the container files and `peers`. Returns the largest change. This
  /// reads every set. `expects_change` saves a first comparison without muster-cni's lock.
  Result<nft::TableChange> reconcile(const NodeFile& node, const PolicyPeers& peers,
                                     const StateDirectory& directory, bool expects_change);
  /// Applies changes of the peers' containers since the last reconcile(), without reading.
  /// `previous` has the former values of the changed PolicyPeers::protected_containers. After a
  /// failure, which includes a change that needs a new rule, call reconcile().
  Result<void> update(const NodeFile& node, const PolicyPeers& peers,
                      const MembershipChanges& changes, const RemoteChanges& previous);
  /// Makes the sets of node addresses and the remote host ports match `peers`, and reads only those
  /// sets. `previous` is the former PolicyPeers::nodes. After a failure, call reconcile().
  Result<NodeChange> update_nodes(const NodeFile& node, const PolicyPeers& peers,
                                  const NodeAddresses& previous,
                                  const std::vector<ContainerFile>& files);
  /// Returns true if the kernel has containers that differ from the peers, and that were kept
  /// because the peers were incomplete.
  bool has_unconfirmed_containers() const noexcept {
    return !unconfirmed_members_.empty() || !unconfirmed_elements_.empty();
  }
  /// Empties the set in which packets record callers of this kind.
  Result<void> forget_callers(Family family, CallerKind kind);
  /// Returns the remote containers that the kernel has.
  const Memberships& remote_containers() const noexcept { return remote_; }
  /// Returns the addresses that the last reconcile() closed, because their files are lost.
  const std::set<IpAddress>& closed_without_file() const noexcept { return closed_without_file_; }
  /// Returns the number of tables deleted.
  Result<std::size_t> remove();

  netlink::Socket& socket() noexcept { return socket_; }

 private:
  PolicyTable(netlink::Socket socket, netlink::Socket routes)
      : socket_{std::move(socket)}, routes_{std::move(routes)} {}

  bool has_current_table(const NodeFile& node, Family family);
  Result<nft::TableChange> apply(const NodeFile& node, const PolicyPeers& peers,
                                 const StateDirectory& directory, nft::TableChange limit);
  void update_members(netlink::Writer& out, Family family, const MembershipChanges& changes);
  void update_remote_elements(netlink::Writer& out, const NodeFile& node, Family family,
                              const PolicyPeers& peers, const RemoteChanges& previous,
                              const NodeAddresses& previous_nodes);
  void keep_closed_without_file(const PolicyContents& present, PolicyContents& wanted);

  netlink::Socket socket_;
  netlink::Socket routes_;
  Memberships remote_;
  std::set<IpAddress> unconfirmed_members_;
  RemoteElements unconfirmed_elements_;
  std::set<IpAddress> closed_without_file_;
};

}  // namespace muster::network
