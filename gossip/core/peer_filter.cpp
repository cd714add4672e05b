#include "gossip/core/peer_filter.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <utility>

#include "base/byte_reader.hpp"
#include "base/byte_writer.hpp"

namespace muster::gossip {
namespace {

/// Returns the values of kExtraTags.
std::array<std::string_view, kExtraTags.size()> extra_tags(const Profile& profile) {
  std::array<std::string_view, kExtraTags.size()> values;
  ByteReader in{profile.extra};
  for (std::string_view& value : values) {
    const std::string_view text = in.text();
    if (in.ok() && text.size() <= kMaxMetadataText) value = text;
  }
  return values;
}

}  // namespace

void set_tags(Profile& profile, const std::map<std::string, std::string>& tags) {
  profile.metadata.clear();
  for (const auto& [key, value] : tags) {
    if (std::ranges::count(kExtraTags, key) == 0) profile.metadata.emplace_back(key, value);
  }
  ByteWriter extra;
  for (const std::string_view key : kExtraTags) {
    const auto tag = tags.find(std::string{key});
    extra.text(tag != tags.end() ? std::string_view{tag->second} : std::string_view{});
  }
  const bool has_extra = profile.metadata.size() < tags.size();
  profile.extra = has_extra ? std::move(extra).release() : std::vector<std::byte>{};
  if (profile.metadata.size() > kMaxMetadata) {
    std::erase_if(profile.metadata, [](const auto& tag) { return tag.first == kAppFactsTag; });
  }
}

std::map<std::string, std::string> tags_of(const Profile& profile) {
  std::map<std::string, std::string> tags{profile.metadata.begin(), profile.metadata.end()};
  const auto values = extra_tags(profile);
  for (std::size_t i = 0; i < values.size(); ++i) {
    if (!values.at(i).empty()) tags.insert_or_assign(std::string{kExtraTags.at(i)}, values.at(i));
  }
  return tags;
}

Member to_member(const MemberRecord& record) {
  Member member;
  member.id = record.head.uid.id();
  member.status = record.head.status;
  member.epoch = record.head.epoch;
  member.endpoints = record.profile->endpoints;
  member.agent = AgentId{record.profile->agent};
  member.agent_endpoint = record.profile->agent_endpoint;
  member.metadata = tags_of(*record.profile);
  return member;
}

bool apply_rule(const AccessRule& rule, const Profile& own, const Profile& peer) {
  const auto [peer_provenance, peer_replica] = extra_tags(peer);
  return rule(replica_tag(own), peer_replica, peer_provenance);
}

std::string_view replica_tag(const Profile& profile) {
  static_assert(kExtraTags.back() == kReplicaKey);
  return extra_tags(profile).back();
}

std::uint32_t replica_hash(const Profile& profile) {
  return static_cast<std::uint32_t>(hash_text(replica_tag(profile)));
}

}  // namespace muster::gossip
