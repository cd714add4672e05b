#include "cluster/core/start_times.hpp"

#include <algorithm>
#include <span>
#include <utility>

#include "base/marathon_id.hpp"
#include "base/task_identity.hpp"
#include "cluster/core/records.hpp"

namespace muster::cluster {
namespace {

/// A time in a task ID that is further in the future is not trusted.
constexpr std::int64_t kMaxIdClockLeadSeconds = 60;

std::uint64_t hash_of_id(const std::string& text) {
  return content_hash(std::as_bytes(std::span{text}));
}

std::uint64_t start_key(const FrameworkId& framework, const TaskId& task) {
  constexpr std::uint64_t kOddFactor = 31;  // makes the order of the two IDs matter
  return hash_of_id(framework.str()) * kOddFactor + hash_of_id(task.str());
}

/// The order of the ports does not matter, because it differs between /state and the event stream.
std::uint16_t placement_of(const Task& task) {
  std::uint64_t sum = hash_of_id(task.agent_id.str());
  for (const Port port : task.host_ports) sum += port.number();
  return static_cast<std::uint16_t>(sum);
}

}  // namespace

/// Returns null if the task needs no entry, or if there is no room for one.
StartTimes::Entry* StartTimes::update(const Task& task, std::int64_t now, Source source) {
  const auto from_id = marathon_start_ms(task.id, task.name);
  const bool needs_entry = !from_id || *from_id / 1000 > now + kMaxIdClockLeadSeconds;
  if (!needs_entry) return nullptr;
  const std::uint64_t key = start_key(task.framework_id, task.id);
  if (entries_.size() >= kMaxTasks + kMaxRemoved && !entries_.contains(key)) return nullptr;
  const auto [found, is_new] = entries_.try_emplace(key);
  Entry& entry = found->second;
  const bool launching = task.state == TaskState::staging || task.state == TaskState::starting;
  const std::uint16_t placement = placement_of(task);
  // Some schedulers reuse a task ID for the next launch.
  if (is_new || entry.placement != placement || (launching && entry.has_run)) {
    entry = {.seconds = static_cast<std::uint32_t>(now),
             .placement = placement,
             .source = launching ? Source::settled : source};
  }
  entry.has_run = !launching;
  entry.present = true;
  return &entry;
}

void StartTimes::begin(const Observation& observation, std::int64_t now) {
  observed_at_ = now;
  in_snapshot_ = observation.snapshot;
  for (const TaskGone& gone : observation.tasks_gone) {
    if (gone.reason != GoneReason::terminal || entries_.empty()) continue;
    entries_.erase(start_key(gone.key.framework, gone.key.task));
  }
  if (!observation.snapshot) return;
  previous_ = std::exchange(current_, {.time = now, .agents = {}, .frameworks = {}});
  for (const Agent& agent : observation.agents) current_.agents.insert(agent.id);
  for (const Framework& framework : observation.frameworks) {
    current_.frameworks.insert(framework.id);
  }
}

bool StartTimes::report(const Task& task) {
  Entry* const entry = update(task, observed_at_, Source::initial_state);
  if (entry == nullptr || entry->source == Source::settled) return false;
  const bool launched_since_snapshot = in_snapshot_ && entry->seconds >= previous_.time &&
                                       previous_.agents.contains(task.agent_id) &&
                                       previous_.frameworks.contains(task.framework_id);
  const std::int64_t reported = task.started_ms / 1000;
  const bool is_plausible = reported > 0 && !(launched_since_snapshot && reported < previous_.time);
  if (is_plausible) {
    entry->seconds = static_cast<std::uint32_t>(std::min<std::int64_t>(entry->seconds, reported));
  }
  if (is_plausible || launched_since_snapshot) entry->source = Source::settled;
  return launched_since_snapshot;
}

void StartTimes::note(const ClusterDelta& delta, std::int64_t now) {
  const bool was_complete = std::exchange(complete_, delta.complete);
  for (const auto& [before, after] : delta.tasks) {
    if (after != nullptr) {
      update(*after, now, was_complete ? Source::appearance : Source::initial_state);
    } else if (const auto entry = entries_.find(start_key(before->framework_id, before->id));
               entry != entries_.end()) {
      entry->second.present = false;
      removed_.push_back(entry->first);
    }
  }
  for (; removed_.size() > kMaxRemoved; removed_.pop_front()) {
    const auto oldest = entries_.find(removed_.front());
    if (oldest != entries_.end() && !oldest->second.present) entries_.erase(oldest);
  }
}

std::optional<std::int64_t> StartTimes::find(const Task& task) const {
  const auto entry = entries_.find(start_key(task.framework_id, task.id));
  if (entry == entries_.end()) {
    const auto from_id = marathon_start_ms(task.id, task.name);
    return from_id ? std::optional{*from_id / 1000} : std::nullopt;
  }
  const std::int64_t seconds = entry->second.seconds;
  if (entry->second.source != Source::initial_state) return seconds;
  const auto from_uuid = uuid_time_ms(task.id);
  const bool is_plausible = from_uuid && *from_uuid / 1000 <= seconds;
  return is_plausible ? std::optional{*from_uuid / 1000} : std::nullopt;
}

}  // namespace muster::cluster
