#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <unordered_map>
#include <vector>

#include "base/task.hpp"
#include "cluster/core/stored_task.hpp"
#include "daemon/lb/listings.hpp"
#include "lb/io/balancer.hpp"

namespace muster::daemon {

/// An incremental list of VIPs for clients that poll. Each update creates a version, and a client
/// receives the changes since the version that it has. Not thread-safe.
///
/// A VIP keeps its `id` while it exists. A VIP's connection count is sent only when it changes.
/// Counts per backend are sent only for the `open` VIPs, whose rows the status page has expanded.
class VipFeed {
 public:
  using Vips = std::vector<lb::Balancer::VipStatus>;
  using Tasks = std::vector<cluster::StoredTask::Ptr>;

  /// The number of removed VIPs to remember. A client that has missed more receives the full list.
  static constexpr std::size_t kMaxRemoved = 10'000;

  /// `initial_version` must exceed all versions of earlier runs on this node.
  explicit VipFeed(std::uint64_t initial_version)
      : initial_version_{initial_version},
        version_{initial_version},
        oldest_version_{initial_version + 1} {}

  /// Replaces the list. Compares all VIPs, and serializes those that have changed.
  void update(Vips vips, Tasks tasks);

  /// Returns true after the first update.
  bool is_loaded() const noexcept { return version_ > initial_version_; }

  /// Returns the JSON object `{"since", "all", "vips", "gone", "connections", "open"}`.
  /// `since` is the version for the next request, and `all` is true if `vips` is the full list.
  /// `connections` is a flat list of pairs: the difference to the previous VIP ID, and the count.
  std::string changes(std::uint64_t since, const std::set<std::uint64_t>& open,
                      const VipFilter& filter = VipFilter{""}) const;

  /// Returns at most `limit` VIPs, unhealthy ones first, for a page that loads over a slow link.
  /// `more` counts the rest, and `since` is 0, so the next request returns all VIPs.
  std::string first_page(std::size_t limit, const VipFilter& filter = VipFilter{""}) const;

  /// Returns true if changes() can send less than the full list.
  bool has_history_since(std::uint64_t since) const noexcept {
    return since >= oldest_version_ && since <= version_;
  }

 private:
  /// A VIP's tasks, with their names and nodes.
  struct Owners {
    Tasks tasks;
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
    int rank = 0;  // on the status page: 0 has failed, 1 is degraded, 2 is healthy
  };
  struct Removed {
    std::uint64_t id;
    std::uint64_t version;        // the version that removed the VIP
    lb::Balancer::VipStatus vip;  // without backends, for filters
  };

  /// The tasks with many VIPs, so that one update decodes each only once.
  using DecodedTasks = std::unordered_map<const cluster::StoredTask*, std::shared_ptr<const Task>>;

  void index_tasks(const Tasks& tasks);
  /// `tasks_changed` is true if the VIP may have other tasks than before.
  void update_row(Row& row, lb::Balancer::VipStatus vip, std::uint64_t version, bool tasks_changed,
                  DecodedTasks& decoded);
  /// Sets the row's `text` and `rank`.
  static void serialize_row(Row& row, DecodedTasks& decoded);
  static std::string serialize_counts(std::span<const Row* const> rows);

  std::uint64_t initial_version_;
  std::uint64_t version_;
  std::uint64_t oldest_version_;  // a client with an older version receives the full list
  std::uint64_t last_id_ = 0;
  std::map<Vip, Row> rows_;
  std::deque<Removed> removed_;
  Tasks tasks_;
  std::map<std::string, Owners> owners_;  // by vip_label()
};

}  // namespace muster::daemon
