#pragma once

// The representation of `[[vip]]` entries in the cluster state. Each backend is a task of a
// framework and an agent that Mesos does not have, so all code that reads tasks serves them.

#include <array>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "base/external_vip.hpp"
#include "cluster/core/table.hpp"

namespace muster::cluster {

inline constexpr std::array kEntryOrigins{Origin::static_vip, Origin::joined_vip};

/// Identifies one backend of a static VIP. `vip` has the default policy.
struct StaticBackendKey {
  VipLabel vip;
  Endpoint endpoint;
};

struct StaticBackend {
  std::string source;  // BackendSource::name; empty for a literal address
  VipPolicy policy;
  bool is_last_resort = false;  // its source has no records; the task is in the state `killing`
  Shared<Labels> labels = {};
  friend auto operator<=>(const StaticBackend&, const StaticBackend&) = default;
};
using StaticBackends = std::map<Endpoint, StaticBackend>;

Agent static_agent();
/// `origin` must not be Origin::mesos.
Framework static_framework(Origin origin);

/// Returns "db.external:5432".
std::string static_vip_text(const VipLabel& vip);
TaskKey static_task_key(const StaticBackendKey& key);
/// The inverse of static_task_key(). Returns nothing for the key of any other task.
std::optional<StaticBackendKey> parse_static_task_key(const TaskKey& key);

Task static_task(const StaticBackendKey& key, const StaticBackend& backend);
/// Returns nothing if `task` was not made by static_task() for `key`.
std::optional<StaticBackend> parse_static_task(const StaticBackendKey& key, const Task& task);

/// Returns the literal and the resolved backends of a `[[vip]]` entry.
StaticBackends static_backends(const ExternalVip& declared);
/// Returns true if both come from identical entries, even if a name resolved differently. A
/// source without backends is invisible here, so compare entry_hash() too.
bool is_same_declaration(const StaticBackends& a, const StaticBackends& b);
/// Identifies the configuration of an entry, whatever its sources resolve to.
std::string entry_hash(const ExternalVip& declared);

StaticBackends served_backends(const Table& view, const VipLabel& vip);
std::set<VipLabel> served_static_vips(const Table& view);
bool has_tasks_of(const Table& view, const FrameworkId& framework);

}  // namespace muster::cluster
