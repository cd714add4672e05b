#pragma once

#include <array>
#include <string_view>

// The keys of Member::metadata. Their names and values are part of the protocol between releases.
// A node has no room for another tag, so share new information as records.
namespace muster {

inline constexpr std::string_view kVersionTag = "version";
/// The node's capabilities, separated by spaces; see daemon/gossip/capabilities.hpp.
inline constexpr std::string_view kCapabilitiesTag = "can";
/// The IDs of the node's gossip keys, separated by commas. The first one encrypts.
inline constexpr std::string_view kKeysTag = "keys";
/// The proof that a key in `gossip.publishers` endorses the node.
inline constexpr std::string_view kSignerKey = "signer";

inline constexpr std::string_view kRoleKey = "role";          // to_string(cluster::Role)
inline constexpr std::string_view kObserverKey = "observer";  // "auto", "yes" or "no"
inline constexpr std::string_view kReachKey = "reach";  // has a master: "yes", "no" or "pending"
/// Set on nodes that are configured to query Marathon: "no" if none responds, and otherwise "yes".
inline constexpr std::string_view kMarathonKey = "marathon";

/// Changes with each boot of the host. Members may lack it.
inline constexpr std::string_view kBootKey = "boot";
/// The ID of the host's Mesos agent, once the node has found it.
inline constexpr std::string_view kAgentKey = "mesos_agent";
/// Who reports the node's tasks: "agent" or "master".
inline constexpr std::string_view kSourceTag = "source";
/// "yes" while the local Mesos agent does not respond.
inline constexpr std::string_view kAgentSilentTag = "agent_silent";
/// "yes" while the node's ingress serves.
inline constexpr std::string_view kEdgeTag = "edge";

inline constexpr std::string_view kNetworkKey = "network";    // `10.0.0.5 1500 64000`
inline constexpr std::string_view kNetworksKey = "networks";  // `dcos:1f2e3d4c:1:37` for each
/// The networks in which the node still has containers outside the configured range, if any.
inline constexpr std::string_view kDrainingKey = "networks_draining";

/// The tags that count toward gossip::kMaxMetadata. One node can have all of them.
inline constexpr std::array kRegularTags{
    kVersionTag, kCapabilitiesTag, kKeysTag,     kSignerKey,  kRoleKey,   kObserverKey,
    kReachKey,   kMarathonKey,     kBootKey,     kAgentKey,   kSourceTag, kAgentSilentTag,
    kEdgeTag,    kNetworkKey,      kNetworksKey, kDrainingKey};

/// Set only where app facts cannot travel as records; see daemon::FactSharing. A node that has all
/// regular tags omits it.
inline constexpr std::string_view kAppFactsTag = "app_facts";

/// to_string(cluster::Provenance). It travels in gossip::Profile::extra, and so does not count
/// toward the limit.
inline constexpr std::string_view kReplicaKey = "replica";

}  // namespace muster
