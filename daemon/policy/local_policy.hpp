#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "api/policy.hpp"
#include "daemon/policy/container_index.hpp"
#include "host/docker_ports.hpp"
#include "network/io/policy/policy_enforcer.hpp"

namespace muster::daemon {

/// A connection whose verdict is requested.
struct VerdictRequest {
  Protocol protocol = Protocol::tcp;
  std::vector<IpAddress> addresses;        // of the calling task
  std::vector<IpAddress> agent_addresses;  // of its node
  std::vector<Endpoint> destinations;      // container addresses or host ports
  std::optional<Endpoint> vip = {};        // if the destinations are its backends
};

/// What this node knows about the policy of its own containers. PolicyModule updates it.
struct LocalPolicy {
  network::PolicyEnforcer::Settings settings;
  ContainerIndex index;
  std::shared_ptr<const std::vector<network::ContainerFile>> containers =
      std::make_shared<const std::vector<network::ContainerFile>>();
  network::DockerLinks docker_links = {};
  std::set<IpAddress> closed_without_file = {};
  std::vector<host::DockerPort> docker_ports = {};  // without those on loopback
  bool filters_bridges = true;                      // the kernel has br_netfilter
  std::set<IpAddress> admitted = {};                // see admitted_docker_addresses()
  std::set<IpAddress> denied_while_held = {};       // the held containers that have had callers

  const network::ContainerFile* find_container(const IpAddress& address) const;
  /// Returns true if the address is closed only because its container may have task labels.
  bool is_held(const IpAddress& address) const;
  /// Returns the address itself if no task has it.
  std::string app_at(const IpAddress& address) const;
  /// The same, but returns the app's ID instead of its task name.
  std::string app_id_at(const IpAddress& address) const;
  bool enforces(const network::Policy& policy) const {
    return settings.node.policy_mode == network::PolicyMode::enforce && !policy.audit;
  }

  std::vector<api::PolicyApp> apps() const;
  /// Returns the apps whose containers accept all connections on some path.
  std::vector<std::string> open_apps() const;
  /// Names the apps of a denial. Returns nothing if the connection is allowed by now, which is the
  /// case for the first packets of a new caller.
  std::optional<api::PolicyDenial> describe(const network::Denial& denial) const;
  /// Returns the verdicts for those destinations that are containers of this node, and for the
  /// blocked egress of a caller on this node.
  std::vector<api::PolicyVerdict> verdicts(const VerdictRequest& request) const;
  /// Returns a message for each app that has policy labels without their intended effect. It omits
  /// closed containers.
  std::vector<std::string> unprotected_apps(TimePoint now) const;
  /// Returns a message for each allowed group that has no running container.
  std::vector<std::string> unknown_groups() const;
};

}  // namespace muster::daemon
