#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "base/gossip_tags.hpp"
#include "gossip/core/message.hpp"

namespace muster::gossip {

static_assert(kRegularTags.size() <= kMaxMetadata, "other nodes reject a profile with more tags");

/// Sets the profile's metadata, and moves kReplicaKey to `extra`. Omits kAppFactsTag if there is no
/// room for it.
void set_tags(Profile& profile, const std::map<std::string, std::string>& tags);
/// The inverse of set_tags().
std::map<std::string, std::string> tags_of(const Profile& profile);
/// Converts a record to the type that the other features use.
Member to_member(const MemberRecord& record);

/// Decides whether a node accepts a peer's records, given the tag "replica" of both. A missing tag
/// is empty. It runs on the gossip thread.
using AccessRule = std::function<bool(std::string_view own, std::string_view peer)>;

/// These two return the tag "replica", and its hash. The hash is part of the protocol.
std::string_view replica_tag(const Profile& profile);
std::uint32_t replica_hash(const Profile& profile);

}  // namespace muster::gossip
