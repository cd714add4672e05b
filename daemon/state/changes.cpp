#include "daemon/state/changes.hpp"

#include <algorithm>
#include <map>
#include <optional>
#include <utility>

#include "base/task_identity.hpp"
#include "base/task_origin.hpp"
#include "base/utf8.hpp"

namespace muster::daemon {
namespace {

constexpr std::chrono::seconds kSameSummary{5};  // one snapshot comes as several deltas

using Weights = std::map<std::pair<VipLabel, Endpoint>, std::uint16_t>;
using Lines = std::vector<std::pair<std::string, std::string>>;  // what, text

/// As much of a name as leaves room for what is said of it.
std::string called(const std::string& name) {
  constexpr std::size_t kMaxName = 100;
  return name.size() <= kMaxName ? name : std::string{cut_text(name, kMaxName)} + "…";
}

std::string text_of(const VipLabel& label) {
  const auto* name = std::get_if<VipName>(&label.host);
  const std::string port = std::to_string(label.port.number());
  const std::string protocol = '/' + std::string{to_string(label.protocol)};
  if (name != nullptr) return called(name->str()) + ':' + port + protocol;
  return to_string(Endpoint{std::get<IpAddress>(label.host), label.port}) + protocol;
}

Weights weights_of(const Task* task) {
  Weights out;
  const auto weight = task == nullptr || task->host_down ? std::nullopt : backend_weight(*task);
  if (!weight) return out;
  for (const TaskPort& port : task->ports) {
    for (VipLabel label : port.vips) {
      label.policy = {};
      for (const Endpoint& endpoint : port.endpoints) out[{label, endpoint}] = *weight;
    }
  }
  return out;
}

std::string why_drains(const Task& task) {
  if (task.state == TaskState::killing) {
    return is_from_mesos(task) ? "being killed" : "its name has no records";
  }
  if (task.exclusion == Exclusion::drained) return "requested with muster drain";
  // A pending task is new, or fails a check of a discovered Marathon.
  return health_of(task) == Health::pending ? "waiting for a successful health check" : "unhealthy";
}

void describe(const Change<Task>& change, Lines& lines, const std::set<AgentId>& unseen) {
  const Weights before = weights_of(change.before.get());
  const Weights after = weights_of(change.after.get());
  const auto about = [](const auto& key) {
    return text_of(key.first) + ": " + to_string(key.second);
  };
  // Others are taken instead, if there are any.
  const bool host_down = change.after != nullptr && change.after->host_down;
  const bool agent_only = host_down && unseen.contains(change.after->agent_id);
  const bool replaced = change.after != nullptr && is_replaced(*change.after);
  const char* const gone = replaced     ? " left: a newer instance replaced it"
                           : agent_only ? " left: its Mesos agent is unreachable"
                           : host_down  ? " left: its host is down"
                                        : " left";
  for (const auto& [key, weight] : before) {
    if (!after.contains(key)) lines.emplace_back("left", about(key) + gone);
  }
  for (const auto& [key, weight] : after) {
    const auto old = before.find(key);
    if (weight > 0 && old == before.end()) {
      lines.emplace_back("joined", about(key) + " joined");
    } else if (weight > 0 && old->second == 0) {
      lines.emplace_back("back", about(key) + " is receiving traffic");
    } else if (weight == 0 && (old == before.end() || old->second > 0)) {
      const char* const verb = old == before.end() ? " is not in service: " : " is draining: ";
      lines.emplace_back("draining", about(key) + verb + why_drains(*change.after));
    }
  }
  if (!before.empty() || !after.empty()) return;
  if (replaced && (change.before == nullptr || !is_replaced(*change.before))) {
    lines.emplace_back("other", "task " + called(change.after->id.str()) + " was replaced");
    return;
  }
  const bool ran = change.before != nullptr && is_serving(*change.before);
  const bool runs = change.after != nullptr && is_serving(*change.after);
  if (ran == runs) return;
  const Task& task = runs ? *change.after : *change.before;
  lines.emplace_back("other",
                     "a task of " + called(app_id_of(task)) + (runs ? " started" : " stopped"));
}

void describe(const Change<VipAllocation>& change, Lines& lines) {
  const VipAllocation& vip = change.after != nullptr ? *change.after : *change.before;
  if (change.after == nullptr) {
    lines.emplace_back("other", called(vip.name.str()) + " released its address");
  } else if (const auto& address = vip.v4 ? vip.v4 : vip.v6; address) {
    lines.emplace_back(
        "other", called(vip.name.str()) + " was assigned the address " + address->to_string());
  }
}

void describe(const Change<Agent>& change, Lines& lines) {
  if ((change.before == nullptr) == (change.after == nullptr)) return;
  const Agent& agent = change.after != nullptr ? *change.after : *change.before;
  lines.emplace_back("other", "Mesos agent " + called(agent.hostname) +
                                  (change.after != nullptr ? " registered" : " was removed"));
}

void describe(const Change<Master>& change, Lines& lines) {
  const bool led = change.before != nullptr && change.before->leading;
  if (change.after == nullptr || !change.after->leading || led) return;
  lines.emplace_back("other", "the leading master is " + to_string(change.after->endpoint));
}

template <class T, class... More>
bool describe_all(const std::vector<Change<T>>& changes, Lines& lines, const More&... more) {
  for (const auto& change : changes) {
    describe(change, lines, more...);
    if (lines.size() > RecentChanges::kMaxPerDelta) return false;
  }
  return true;
}

}  // namespace

void RecentChanges::note(const ClusterDelta& delta, WallTime at, const std::set<AgentId>& unseen) {
  Lines lines;
  if (!describe_all(delta.masters, lines) || !describe_all(delta.agents, lines) ||
      !describe_all(delta.vips, lines) || !describe_all(delta.tasks, lines, unseen)) {
    return summarise(delta.tasks.size(), delta.vips.size(), at);
  }
  for (auto& [what, text] : lines) note(std::move(what), std::move(text), at);
}

void RecentChanges::note_members(std::vector<std::string> lines, WallTime at) {
  if (lines.size() > kMaxPerDelta) {
    return note("other", std::to_string(lines.size()) + " nodes changed status", at);
  }
  for (std::string& line : lines) note("other", std::move(line), at);
}

void RecentChanges::note(std::string what, std::string text, WallTime at) {
  text.resize(cut_text(text, kMaxText).size());
  // By the clock, so that who follows the changes can go on after a restart.
  const auto now = std::chrono::duration_cast<std::chrono::milliseconds>(at.time_since_epoch());
  last_id_ =
      std::max(last_id_ + 1, static_cast<std::uint64_t>(std::max<std::int64_t>(now.count(), 0)));
  changes_.push_front({last_id_, at, std::move(what), std::move(text)});
  if (changes_.size() > kMax) changes_.pop_back();
}

void RecentChanges::summarise(std::size_t tasks, std::size_t vips, WallTime at) {
  const bool grows = !changes_.empty() && changes_.front().id == summary_id_ &&
                     at - changes_.front().at < kSameSummary;
  summary_tasks_ = tasks + (grows ? summary_tasks_ : 0);
  summary_vips_ = vips + (grows ? summary_vips_ : 0);
  if (grows) changes_.pop_front();
  note("other",
       std::to_string(summary_tasks_) + " tasks and " + std::to_string(summary_vips_) +
           " VIP names changed",
       at);
  summary_id_ = last_id_;
}

}  // namespace muster::daemon
