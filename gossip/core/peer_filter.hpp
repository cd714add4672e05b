#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <utility>

#include "base/time.hpp"
#include "gossip/core/member_table.hpp"
#include "gossip/core/message.hpp"

namespace muster::gossip {

/// The metadata key that travels in Profile::extra, because the other tags can already reach
/// kMaxMetadata. Earlier releases pass it on unread.
inline constexpr std::string_view kProvenanceTag = "provenance";

/// Sets the profile's metadata, and moves kProvenanceTag to `extra`.
void set_tags(Profile& profile, const std::map<std::string, std::string>& tags);
/// The inverse of set_tags().
std::map<std::string, std::string> tags_of(const Profile& profile);

enum class Access : std::uint8_t { none, membership, records };

/// Decides what a node accepts from a peer, given the kProvenanceTag of both and whether the peer
/// is a live member. A missing tag is empty. It runs on the gossip thread.
using AccessRule = std::function<Access(std::string_view own, std::string_view peer, bool member)>;

/// Applies an AccessRule, and remembers the nodes that it has rejected.
class PeerFilter {
 public:
  static constexpr std::size_t kMaxRejected = 1'024;
  /// Longer than the interval at which nodes retry their seeds.
  static constexpr Duration kMemory{60'000};

  struct Rejected {
    MemberRecord record;
    TimePoint seen;
  };

  /// Without a rule, everything is accepted.
  PeerFilter(const MemberTable& table, const NodeUid& self, AccessRule rule)
      : table_{table}, self_{self}, rule_{std::move(rule)} {}

  /// Returns true if the record may enter the member table.
  bool admit(const MemberRecord& record, TimePoint now);
  /// Returns true if all messages of this node must be ignored, except for its member record.
  bool is_rejected(const NodeUid& uid) const { return rejected_.contains(uid); }
  bool accepts_records_from(const NodeUid& uid) const;
  /// Forgets the nodes that have been silent for kMemory, or that the rule now accepts.
  void sweep(TimePoint now);
  const std::map<NodeUid, Rejected>& rejected() const noexcept { return rejected_; }

 private:
  Access access(const NodeUid& uid, const Profile& profile) const;

  const MemberTable& table_;
  NodeUid self_;
  AccessRule rule_;
  std::map<NodeUid, Rejected> rejected_;
};

}  // namespace muster::gossip
