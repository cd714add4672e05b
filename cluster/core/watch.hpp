#pragma once

#include <array>
#include <optional>
#include <set>
#include <span>
#include <string_view>
#include <utility>

#include "base/gossip_tags.hpp"
#include "base/id.hpp"
#include "base/member.hpp"
#include "base/time.hpp"

namespace muster::cluster {

/// Elects the watcher, the node that queries Marathon for the whole cluster. The candidates are the
/// nodes that advertise "yes", or else those that advertise "no". The publisher is preferred, then
/// the current watcher, then the smallest ID. If nodes briefly disagree, shard terms resolve the
/// conflict, as they do for publishers. Sans-I/O and single-threaded.
class Watch {
 public:
  /// The watcher advertises "no" after this long without a response. It exceeds the few seconds
  /// that a Marathon leader change takes.
  static constexpr Duration kPatience{15'000};
  /// A node that advertises "no" becomes a candidate again after this long.
  static constexpr Duration kTryAgain{90'000};
  /// A node that has just started waits this long to learn about other nodes.
  static constexpr Duration kListen{1'500};

  Watch(NodeId self, TimePoint now) : self_{std::move(self)}, listen_until_{now + kListen} {}

  struct Inputs {
    NodeId publisher;        // empty if unknown
    NodeId watcher;          // the current watcher of any Marathon; empty if unknown
    bool reachable = false;  // at least one Marathon responds to this node
  };
  /// Replaces the members that take part.
  void set_members(std::span<const Member> members);
  /// Returns true if this node is the watcher. Call it twice a second on configured nodes.
  bool decide(const Inputs& inputs, TimePoint now);
  /// Returns this node's value for kMarathonKey.
  std::string_view tag_value() const noexcept { return unreachable_since_ ? "no" : "yes"; }

 private:
  void update_reachability(const Inputs&, TimePoint now);

  NodeId self_;
  TimePoint listen_until_;
  std::array<std::set<NodeId>, 2> configured_;  // the nodes that advertise "yes", and "no"
  bool elected_ = false;
  std::optional<TimePoint> unanswered_since_;
  std::optional<TimePoint> unreachable_since_;
};

}  // namespace muster::cluster
