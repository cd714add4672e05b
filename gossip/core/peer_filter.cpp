#include "gossip/core/peer_filter.hpp"

#include <cstddef>
#include <utility>

#include "base/byte_reader.hpp"
#include "base/byte_writer.hpp"

namespace muster::gossip {

void set_tags(Profile& profile, const std::map<std::string, std::string>& tags) {
  profile.metadata.clear();
  for (const auto& [key, value] : tags) {
    if (key != kReplicaKey) profile.metadata.emplace_back(key, value);
  }
  profile.extra.clear();
  if (const auto replica = tags.find(std::string{kReplicaKey}); replica != tags.end()) {
    ByteWriter extra;
    extra.text("");  // unused; the texts are positional, and 0.9.0 reads the second one
    extra.text(replica->second);
    profile.extra = std::move(extra).release();
  }
  if (profile.metadata.size() > kMaxMetadata) {
    std::erase_if(profile.metadata, [](const auto& tag) { return tag.first == kAppFactsTag; });
  }
}

std::map<std::string, std::string> tags_of(const Profile& profile) {
  std::map<std::string, std::string> tags{profile.metadata.begin(), profile.metadata.end()};
  if (const std::string_view replica = replica_tag(profile); !replica.empty()) {
    tags.insert_or_assign(std::string{kReplicaKey}, replica);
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

std::string_view replica_tag(const Profile& profile) {
  ByteReader in{profile.extra};
  in.text();  // unused
  const std::string_view text = in.text();
  return in.ok() && text.size() <= kMaxMetadataText ? text : std::string_view{};
}

std::uint32_t replica_hash(const Profile& profile) {
  return static_cast<std::uint32_t>(hash_text(replica_tag(profile)));
}

}  // namespace muster::gossip
