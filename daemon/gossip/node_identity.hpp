#pragma once

#include <cstdint>
#include <future>
#include <optional>

#include "daemon/gossip/identity.hpp"
#include "daemon/runtime.hpp"

namespace muster::daemon {

/// Loads this node's ID and epoch, and keeps them current on disk. Control thread only.
class NodeIdentity {
 public:
  /// Without gossip, the ID is empty and nothing is stored.
  explicit NodeIdentity(Runtime& runtime);

  const NodeId& id() const noexcept { return identity_.id; }
  std::uint32_t epoch() const noexcept { return identity_.epoch; }
  /// Returns the endpoint of another node that has the same ID, if one was found.
  const std::optional<Endpoint>& duplicate() const noexcept { return duplicate_; }

  /// Stores the identity of this run, and waits briefly for the disk.
  void store_initial();
  void set_epoch(std::uint32_t epoch);
  /// Stores a new ID and restarts the daemon, because the node at `other` has the current one.
  void replace(const Endpoint& other);

 private:
  std::future<void> store();

  Runtime& runtime_;
  Identity identity_;
  std::optional<Endpoint> duplicate_;
};

}  // namespace muster::daemon
