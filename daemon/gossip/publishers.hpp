#pragma once

#include <cstddef>
#include <filesystem>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/gossip_tags.hpp"
#include "base/id.hpp"
#include "base/member.hpp"
#include "daemon/config.hpp"
#include "gossip/io/sign.hpp"

namespace muster::daemon {

/// The keys in a file, one a line, `#` before what is said about them; none where no file is named.
/// Throws ConfigError, which names `option`, for more than `most`, for what is no key, for a file
/// without one or that others can read; Unavailable for one that is not there or not readable.
std::vector<gossip::Key> read_key_file(const std::filesystem::path&, std::string_view option,
                                       std::size_t most);

/// Who may publish: gossip.publishers, and what this node's own key makes of it. Without a list
/// everybody may, and nothing here does anything. Control thread only.
class Publishers {
 public:
  /// Throws as read_key_file() does, and ConfigError where this node was told to say what runs on
  /// its agent, which nobody would believe.
  Publishers(const Config&, NodeId self);

  /// Why this node never publishes; empty: it may.
  const std::string& hindrance() const noexcept { return hindrance_; }
  /// What this node tells the others, so that they let it publish; nothing where it may not.
  std::map<std::string, std::string> endorsement() const;
  /// The members without what they say of their parts in the cluster, where no listed key endorses
  /// them: they neither publish nor stand for election.
  std::vector<Member> vetted(std::vector<Member> members) const;
  /// Whether the others believe what that member writes.
  bool may_write(const Member& member) const {
    return notary_ == nullptr ||
           (member.id == self_ ? hindrance_.empty() : !signer(member).empty());
  }
  /// The listed keys, and where the living nodes are that may publish by them.
  std::vector<std::pair<std::string, std::vector<std::string>>> seats(
      const std::vector<Member>&) const;
  const std::shared_ptr<const gossip::SodiumNotary>& notary() const noexcept { return notary_; }

 private:
  /// The key that endorses a member; empty: none does.
  const std::string& signer(const Member&) const;

  NodeId self_;
  std::vector<gossip::PublicKey> listed_;
  std::shared_ptr<const gossip::SodiumNotary> notary_;  // null: no list
  std::string hindrance_;
  // What members said, and what it was worth: a signature is verified once.
  mutable std::map<NodeId, std::pair<std::string, std::string>> known_;
};

}  // namespace muster::daemon
