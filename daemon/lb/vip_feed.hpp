#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "base/task.hpp"
#include "cluster/core/stored_task.hpp"
#include "daemon/lb/listings.hpp"
#include "lb/io/balancer.hpp"

namespace muster::daemon {

/// The VIPs for viewers who look again and again: all of them once, then what has changed. Every
/// state has a number, and a viewer names the one that it knows. One thread at a time.
///
/// A VIP has an `id` here for as long as it is there, and only numbers of connections that moved
/// are told again. Backends come without theirs, unless the VIP is named as `open`.
class VipFeed {
 public:
  using Vips = std::vector<lb::Balancer::VipStatus>;
  using Tasks = std::vector<cluster::StoredTask::Ptr>;

  /// VIPs that are gone and still told of by their ids; a page that missed more gets everything.
  static constexpr std::size_t kMaxGone = 10'000;

  /// `first`: a number above all that an earlier daemon on this node has given.
  explicit VipFeed(std::uint64_t first) : first_{first}, number_{first}, least_{first + 1} {}

  /// All that there is now. Costs a comparison of each VIP, and the text of those that changed.
  void update(Vips vips, Tasks tasks);

  /// Whether there was an update yet.
  bool is_filled() const noexcept { return number_ > first_; }

  /// The answer as JSON: `{"since", "all", "vips", "gone", "connections", "open"}`.
  /// `connections` are pairs: how far the VIP's id is from the one before, and its connections.
  std::string changes(std::uint64_t since, const std::set<std::uint64_t>& open,
                      const VipFilter& filter = VipFilter{""}) const;

  /// For a page that has just been opened, on a slow line: only so many VIPs, those with trouble
  /// first, and how many `more` there are. Its `since` is 0: all of them are to be asked for next.
  std::string first(std::size_t most, const VipFilter& filter = VipFilter{""}) const;

  /// Whether changes() since then are less than everything.
  bool remembers(std::uint64_t since) const noexcept { return since >= least_ && since <= number_; }

 private:
  /// What the tasks behind a VIP are called, and where they run.
  struct Behind {
    std::set<std::string> apps;
    std::set<std::string> nodes;
    friend bool operator==(const Behind&, const Behind&) = default;
  };
  struct Row {
    std::uint64_t id = 0;
    std::uint64_t changed = 0;  // the state in which `text` was new
    std::uint64_t counted = 0;  // likewise its number of connections
    lb::Balancer::VipStatus vip;
    std::string label = {};  // vip_label()
    Behind behind = {};
    std::string text = {};
  };
  struct Gone {
    std::uint64_t id;
    std::uint64_t since;
    lb::Balancer::VipStatus vip;  // without backends, for filters
  };

  void join(const Tasks& tasks);
  /// `joined`: other tasks may be behind it than before.
  void put(Row& row, lb::Balancer::VipStatus vip, std::uint64_t number, bool joined);
  static std::string text_of(const Row& row);
  static std::string counts(std::span<const Row* const> rows);

  std::uint64_t first_;
  std::uint64_t number_;
  std::uint64_t least_;  // a client with an older state than this gets everything
  std::uint64_t last_id_ = 0;
  std::map<Vip, Row> rows_;
  std::deque<Gone> gone_;
  Tasks tasks_;
  std::map<std::string, Behind> behind_;  // by vip_label()
};

}  // namespace muster::daemon
