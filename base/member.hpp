#pragma once

#include <compare>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/endpoint.hpp"
#include "base/id.hpp"

namespace muster {

/// What the cluster believes about one node's daemon.
enum class MemberStatus : std::uint8_t {
  alive,
  left,         // said so itself: a stop or an upgrade; says nothing about the host
  daemon_down,  // silent, but its host answers: nothing leaves the load balancer
  host_down,    // silent, and so is its host
};

std::string_view to_string(MemberStatus) noexcept;

/// One node of the cluster, as every node knows it.
struct Member {
  NodeId id;  // a UUID, kept on the node's disk
  MemberStatus status = MemberStatus::alive;
  std::uint32_t epoch = 0;                 // grows with every start of the daemon
  std::vector<Endpoint> endpoints;         // where its gossip listens, preferred first
  AgentId agent;                           // of the Mesos agent on this node; may be empty
  std::optional<Endpoint> agent_endpoint;  // of that agent's HTTP API
  std::map<std::string, std::string> metadata;

  /// Returns the preferred IP address for display, or the node ID if there is no endpoint.
  std::string address() const;
  /// Like address(), with the gossip port.
  std::string address_and_port() const;
  /// Returns the metadata value for `key`. The view is valid until `metadata` changes.
  std::optional<std::string_view> tag(std::string_view key) const;
  /// Returns true if the tag exists and has `text` as a substring.
  bool tag_contains(std::string_view key, std::string_view text) const;

  friend bool operator==(const Member&, const Member&) = default;
};

/// Removes each member that is not alive if a live member has the same first endpoint. That is the
/// same node with a new ID after the loss of its disk, or another node that has been given its
/// address. The former member cannot return there.
///
/// For people and for counts only. Who works out which hosts are dead, or which news are old, has
/// to remember the replaced too.
void erase_replaced(std::vector<Member>& members);

}  // namespace muster
