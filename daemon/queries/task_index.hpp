#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <limits>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "base/app_name.hpp"
#include "cluster/core/table.hpp"

namespace muster::daemon {

using StoredTasks = std::vector<cluster::StoredTask::Ptr>;

/// Narrows a search for an app, a VIP, a virtual host or a node to a few tasks.
///
/// The IDs of an app's tasks usually share a prefix, so they are adjacent in the view. The index
/// has one range of IDs per name, framework and prefix. Results are sorted by key. Candidates may
/// include other tasks, which the caller must filter out. A search may stop once it has found more
/// than `limit` tasks.
class TaskIndex {
 public:
  static constexpr std::size_t kNoLimit = std::numeric_limits<std::size_t>::max();

  explicit TaskIndex(const cluster::Table& view) : view_{view} {}

  /// Must receive every delta of the view.
  void apply(const ClusterDelta& delta);

  StoredTasks all(std::size_t limit = kNoLimit) const;
  StoredTasks app_candidates(const AppName& name, std::size_t limit = kNoLimit) const;
  /// `host` is a VipQuery::host. An allocated address also selects the tasks of its name.
  StoredTasks vip_candidates(std::string_view host, std::size_t limit = kNoLimit) const;
  StoredTasks virtual_host_candidates(std::string_view host) const;
  /// Returns exactly the tasks with this ID, at most one per framework.
  StoredTasks with_id(const std::string& id) const;
  /// Returns exactly the tasks on the agents with this ID or address.
  StoredTasks on_agent(const std::string& id_or_address) const;

  /// Returns the agents that have this address, sorted.
  std::vector<AgentId> agents_at(const IpAddress& address) const;
  /// Returns the named VIP that has this address.
  std::optional<VipName> vip_named_by(const IpAddress& address) const;
  bool has_vip_name(const std::string& name) const { return view_.vips().contains(VipName{name}); }
  /// Returns a function whose result changes whenever a task of the app does.
  std::function<std::uint64_t()> revision_of(const AppName& name) const;
  /// A copy of these counters lets has_vip_changed() compare with the present moment.
  std::span<const std::uint32_t> revisions() const noexcept { return revisions_; }
  /// Returns true if a task with a label for this host may have changed since.
  bool has_vip_changed(std::span<const std::uint32_t> earlier,
                       const decltype(VipLabel::host)& host) const;
  /// Returns true if any task has a UDP VIP.
  bool has_udp_backend() const noexcept { return udp_backends_ > 0; }

 private:
  /// Includes both ends. It never shrinks, and is removed with its last task.
  struct IdRange {
    TaskId first;
    TaskId last;
    std::size_t tasks = 0;
  };
  /// The hash of a name, the framework, and the hash of a prefix.
  using RangeKey = std::tuple<std::uint64_t, FrameworkId, std::uint64_t>;
  /// Names share the counters. A collision only makes a blocking query compare its list again.
  static constexpr std::size_t kRevisions = 4'096;

  void add(const Task& task);
  void remove(const Task& task);
  StoredTasks candidates(std::span<const std::uint64_t> hashes, std::size_t limit) const;

  const cluster::Table& view_;
  std::map<RangeKey, IdRange> ranges_;
  std::set<std::pair<IpAddress, AgentId>> agents_;
  std::set<std::pair<IpAddress, VipName>> vips_;
  std::array<std::uint32_t, kRevisions> revisions_{};
  std::size_t udp_backends_ = 0;
};

/// Returns the virtual hosts that the ingress labels of a task list. They point into the task's
/// labels.
std::vector<std::string_view> virtual_hosts_of(const Task& task);

}  // namespace muster::daemon
