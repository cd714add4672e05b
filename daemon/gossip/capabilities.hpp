#pragma once

#include <string_view>

#include "base/gossip_tags.hpp"
#include "base/member.hpp"

// Each node advertises the features of its release, so that clusters can mix releases.
namespace muster::daemon {

/// Every supported release has these features. Release 0.9.0 ignores a node that omits them.
inline constexpr std::string_view kCapabilities =
    "marathon questions networks edge exclusions policy direct";

// These two depend on the configuration: policy is on, and the node is an edge node.
inline constexpr std::string_view kFilteringCapability = "filtering";
inline constexpr std::string_view kIngressCapability = "ingress";
// A filtering node adds its mode, and this prefix with a digest of its other settings.
inline constexpr std::string_view kEnforcingCapability = "enforcing";
inline constexpr std::string_view kAuditingCapability = "auditing";
inline constexpr std::string_view kPolicySettingsPrefix = "settings-";
/// The node can relay for direct return. Unlike a record, this needs no signing key, and it ends
/// with a rollback. No name of a Docker bridge contains the plus sign.
inline constexpr std::string_view kRelayCapability = "+dsr";
// A node advertises only one of these three. Each contains the previous one, and so implies it.
/// The node's rules also support standbys and kMaxReturnNodes, unlike those of release 0.9.0.
inline constexpr std::string_view kCurrentRelayCapability = "+dsr2";
inline constexpr std::string_view kIpv6RelayCapability = "+dsr26";

inline bool has_capability(const Member& member, std::string_view capability) {
  return member.tag_contains(kCapabilitiesTag, capability);
}

}  // namespace muster::daemon
