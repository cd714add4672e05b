#include "gossip/core/peer_filter.hpp"

#include "base/byte_reader.hpp"
#include "base/byte_writer.hpp"

namespace muster::gossip {
namespace {

std::string_view provenance_tag(const Profile& profile) {
  ByteReader in{profile.extra};
  const std::string_view text = in.text();
  return in.ok() && text.size() <= kMaxMetadataText ? text : std::string_view{};
}

}  // namespace

void set_tags(Profile& profile, const std::map<std::string, std::string>& tags) {
  profile.metadata.clear();
  ByteWriter extra;
  for (const auto& [key, value] : tags) {
    if (key == kProvenanceTag) {
      extra.text(value);
    } else {
      profile.metadata.emplace_back(key, value);
    }
  }
  profile.extra = std::move(extra).release();
}

std::map<std::string, std::string> tags_of(const Profile& profile) {
  std::map<std::string, std::string> tags{profile.metadata.begin(), profile.metadata.end()};
  const std::string_view provenance = provenance_tag(profile);
  if (!provenance.empty()) tags.insert_or_assign(std::string{kProvenanceTag}, provenance);
  return tags;
}

Access PeerFilter::access(const NodeUid& uid, const Profile& profile) const {
  const MemberTable::Entry* const known = table_.find(uid);
  const bool is_member =
      known != nullptr && known->alive() && known->profile->instance == profile.instance;
  return rule_(provenance_tag(*table_.find(self_)->profile), provenance_tag(profile), is_member);
}

bool PeerFilter::admit(const MemberRecord& record, TimePoint now) {
  if (!rule_) return true;
  const NodeUid& uid = record.head.uid;
  const auto known = rejected_.find(uid);
  if (known != rejected_.end() && newer(known->second.record.head, record.head)) return false;
  if (access(uid, *record.profile) != Access::none) {
    rejected_.erase(uid);
    return true;
  }
  if (known != rejected_.end() || rejected_.size() < kMaxRejected) {
    rejected_.insert_or_assign(uid, Rejected{record, now});
  }
  return false;
}

bool PeerFilter::accepts_records_from(const NodeUid& uid) const {
  if (!rule_) return true;
  // The profile of a node that is believed dead may be outdated.
  const MemberTable::Entry* const sender = table_.find(uid);
  return sender != nullptr && sender->alive() && access(uid, *sender->profile) == Access::records;
}

void PeerFilter::sweep(TimePoint now) {
  std::erase_if(rejected_, [&](const auto& entry) {
    const auto& [uid, rejected] = entry;
    return now - rejected.seen >= kMemory || access(uid, *rejected.record.profile) != Access::none;
  });
}

}  // namespace muster::gossip
