#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "api/cluster.hpp"
#include "base/app_name.hpp"
#include "base/task.hpp"
#include "base/vip_query.hpp"
#include "cluster/core/table.hpp"
#include "daemon/queries/task_index.hpp"
#include "lb/io/balancer.hpp"

/// VIPs and tasks in the HTTP API. Both identify a VIP by the same label: `web.marathon:80/tcp`, or
/// `10.1.2.3:80/tcp` for an address VIP.
namespace muster::daemon {

api::Vip describe_vip(const lb::Balancer::VipStatus&);
/// Needs only what Balancer::brief_statuses_of() sets.
api::VipCounts summarize_vip(const lb::Balancer::VipStatus&);
/// Leaves `health_reason` empty.
api::Task describe_task(const Task&);

/// Returns "in" (receives new connections), "ejected" (connections from this node failed),
/// "pending" (the kernel has not been updated yet), "standby" (closer backends are preferred) or
/// "draining".
std::string_view backend_state(const lb::Balancer::VipStatus::B& backend);
/// Returns true if the backend receives connections although it is known to fail.
bool is_last_resort(const lb::Balancer::VipStatus::B& backend);

/// Returns the host of the labels that declare the VIP.
decltype(VipLabel::host) label_host(const lb::Balancer::VipStatus&);
std::string vip_label(const lb::Balancer::VipStatus&);
std::string vip_label(const VipLabel&);

/// Parses the `limit` of /v1/records and caps it. Empty text gives the default, and invalid text
/// gives nothing.
std::optional<std::size_t> record_limit(std::string_view text);

/// Selects VIPs, and the tasks and ports that declare them, for a `vip` parameter. See VipQuery.
class VipFilter {
 public:
  explicit VipFilter(std::string_view text);  // empty text selects everything
  /// Also uses the named VIPs of the view: their addresses select tasks, and a name that exists
  /// exactly is not completed with a framework.
  VipFilter(std::string_view text, const TaskIndex& index);

  bool empty() const noexcept { return empty_; }
  /// Returns the matching VIPs. For a name, or for a VIP that exists, it does not visit the others.
  std::vector<Vip> select(const lb::Balancer& balancer) const;
  /// Returns a superset of the matching tasks, sorted by key.
  StoredTasks candidates(const TaskIndex& index, std::size_t limit = TaskIndex::kNoLimit) const;
  bool matches(const lb::Balancer::VipStatus&) const;
  bool matches(const TaskPort&) const;
  bool matches(const Task&) const;

 private:
  bool matches(const VipQuery&, const std::string& host, Port, Protocol) const;

  bool empty_;
  VipQuery query_;
  VipQuery label_query_;  // `query_`, with an allocated address replaced by its name
  VipQuery::Match min_match_ = VipQuery::Match::without_framework;
};

/// Counts the backends of the VIPs, and at least one for each. It stops above kMaxLookupItems.
std::size_t count_backends(const lb::Balancer& balancer, const std::vector<Vip>& vips);
/// Counts each task by the size of its record, and at least once. A task with many ports costs as
/// much as many tasks.
std::size_t count_items(const StoredTasks& tasks);

/// The parameters of /v1/tasks. An empty one matches all tasks.
struct TaskFilter {
  VipFilter vip;
  std::string node;  // an address or the ID of the Mesos agent
  AppName app;
  std::string id;
  bool empty() const noexcept { return vip.empty() && node.empty() && app.empty() && id.empty(); }
  /// Returns a superset of the matching tasks, sorted by key, with all that `app` must note.
  StoredTasks candidates(const TaskIndex& index, std::size_t limit = TaskIndex::kNoLimit) const;
  bool matches(const Task&) const;
};

}  // namespace muster::daemon
