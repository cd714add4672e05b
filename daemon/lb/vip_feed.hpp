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

/// An incremental list of VIPs for clients that poll. Each update creates a version, and a client
/// receives the changes since the version that it has. Not thread-safe.
///
/// A VIP keeps its `id` while it exists. Only changed connection counts are sent again, and those
/// of backends only for the VIPs that the client lists as `open`.
class VipFeed {
 public:
  using Vips = std::vector<lb::Balancer::VipStatus>;
  using Tasks = std::vector<cluster::StoredTask::Ptr>;

  /// The number of removed VIPs to remember. A client that has missed more receives the full list.
  static constexpr std::size_t kMaxGone = 10'000;

  /// `first` must exceed all versions of earlier runs on this node.
  explicit VipFeed(std::uint64_t first)
      : first_{first}, version_{first}, oldest_version_{first + 1} {}

  /// Replaces the list. Compares all VIPs, and serializes those that have changed.
  void update(Vips vips, Tasks tasks);

  /// Returns true after the first update.
  bool is_loaded() const noexcept { return version_ > first_; }

  /// Returns the JSON object `{"since", "all", "vips", "gone", "connections", "open"}`.
  /// `connections` is a flat list of pairs: the difference to the previous VIP ID, and the count.
  std::string changes(std::uint64_t since, const std::set<std::uint64_t>& open,
                      const VipFilter& filter = VipFilter{""}) const;

  /// Returns at most `limit` VIPs, unhealthy ones first, for a page that loads over a slow link.
  /// `more` counts the rest, and `since` is 0, so the next request returns all VIPs.
  std::string first(std::size_t limit, const VipFilter& filter = VipFilter{""}) const;

  /// Returns true if changes() can send less than the full list.
  bool has_history_since(std::uint64_t since) const noexcept {
    return since >= oldest_version_ && since <= version_;
  }

 private:
  /// The names and nodes of a VIP's tasks.
  struct Owners {
    std::set<std::string> apps;
    std::set<std::string> nodes;
    friend bool operator==(const Owners&, const Owners&) = default;
  };
  struct Row {
    std::uint64_t id = 0;
    std::uint64_t changed = 0;  // the version in which `text` last changed
    std::uint64_t counted = 0;  // the version in which the connection count last changed
    lb::Balancer::VipStatus vip;
    std::string label = {};  // vip_label()
    Owners owners = {};
    std::string text = {};
  };
  struct Removed {
    std::uint64_t id;
    std::uint64_t since;
    lb::Balancer::VipStatus vip;  // without backends, for filters
  };

  void index_tasks(const Tasks& tasks);
  /// `tasks_changed` is true if the VIP may have other tasks than before.
  void update_row(Row& row, lb::Balancer::VipStatus vip, std::uint64_t version, bool tasks_changed);
  static std::string text_of(const Row& row);
  static std::string counts(std::span<const Row* const> rows);

  std::uint64_t first_;
  std::uint64_t version_;
  std::uint64_t oldest_version_;  // a client with an older version receives the full list
  std::uint64_t last_id_ = 0;
  std::map<Vip, Row> rows_;
  std::deque<Removed> removed_;
  Tasks tasks_;
  std::map<std::string, Owners> owners_;  // by vip_label()
};

}  // namespace muster::daemon
