#include "daemon/queries/rollout.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <iterator>
#include <set>

#include "gossip/core/types.hpp"

namespace muster::daemon {
namespace {

constexpr std::size_t kUuid = 36;
constexpr std::uint64_t kTicksPerSecond = 10'000'000;
/// From 1582-10-15, where UUIDs begin to count, to 1970 (RFC 9562 §5.1).
constexpr std::uint64_t kBegin = 0x01B21DD213814000;
/// Clocks of machines differ: a task that Marathon made at once may look a bit older.
constexpr std::int64_t kClocksDiffer = 2;

std::optional<std::uint64_t> hex(std::string_view digits) {
  std::uint64_t value = 0;
  const char* const end = digits.data() + digits.size();
  const auto [at, error] = std::from_chars(digits.data(), end, value, 16);
  if (error != std::errc{} || at != end) return std::nullopt;
  return value;
}

/// The time in a UUID of version 1; none: it is no such thing.
std::optional<std::int64_t> time_in(std::string_view uuid) {
  for (const std::size_t dash : {8U, 13U, 18U, 23U}) {
    if (uuid[dash] != '-') return std::nullopt;
  }
  const auto low = hex(uuid.substr(0, 8));
  const auto middle = hex(uuid.substr(9, 4));
  const auto high = hex(uuid.substr(14, 4));
  const auto rest = hex(uuid.substr(24));
  if (!low || !middle || !high || !rest || *high >> 12 != 1) return std::nullopt;
  const std::uint64_t ticks = (*high & 0xFFF) << 48 | *middle << 32 | *low;
  if (ticks < kBegin) return std::nullopt;
  return static_cast<std::int64_t>((ticks - kBegin) / kTicksPerSecond);
}

std::string why_unfit(const Task& task) {
  if (task.exclusion != Exclusion::none) return "is " + std::string{to_string(task.exclusion)};
  if (task.host_down) return "is on an unreachable agent";
  if (task.state == TaskState::killing) return "is being killed";
  if (task.state != TaskState::running) return "is not running yet";
  const Health health = health_of(task);
  return health == Health::pending     ? "is waiting for its first health check"
         : health == Health::unhealthy ? "is unhealthy"
                                       : "";
}

std::string counted(std::size_t number, const char* what) {
  return std::to_string(number) + ' ' + what + (number == 1 ? "" : "s");
}

std::string why_too_old(const Task& task, const Expected& expected) {
  if (expected.since <= 0) return {};
  auto created = made_at(task.id);
  if (expected.restart_times != nullptr) {
    created = std::max(created, expected.restart_times->find(key_of(task)));
  }
  if (!created) return "has no creation time in its ID";
  return *created + kClocksDiffer < expected.since ? "was created before the given time" : "";
}

/// Returns a hint if the tasks belong to several frameworks, and an empty string otherwise.
std::string framework_hint(const AppTasks& tasks) {
  std::set<std::string> names;
  for (const auto& task : tasks) names.insert(task->framework_name);
  if (names.size() < 2) return {};
  std::string list;
  for (const std::string& name : names) list += (list.empty() ? "" : ", ") + name;
  return "; the name matches tasks of several frameworks (" + list +
         "), so select one with --framework";
}

}  // namespace

std::optional<std::int64_t> made_at(const TaskId& id) {
  const std::string_view text = id.str();
  for (std::size_t at = text.find('-'); at != std::string_view::npos; at = text.find('-', at + 1)) {
    constexpr std::size_t kBefore = 8;  // digits in front of a UUID's first dash
    if (at < kBefore || text.size() < at - kBefore + kUuid) continue;
    if (const auto time = time_in(text.substr(at - kBefore, kUuid))) return time;
  }
  return std::nullopt;
}

AppTasks counted_tasks(const AppTasks& tasks) {
  AppTasks reachable;
  std::ranges::copy_if(tasks, std::back_inserter(reachable),
                       [](const auto& task) { return !task->host_down && !is_replaced(*task); });
  return reachable.empty() ? tasks : reachable;
}

std::string unfinished(const AppTasks& tasks, const std::string& app, const Expected& expected) {
  if (tasks.empty() && expected.instances != 0U) return "no task is named " + app;
  std::size_t unfit = 0;
  std::string first;
  for (const auto& task : tasks) {
    std::string why = why_unfit(*task);
    if (why.empty()) why = why_too_old(*task, expected);
    if (why.empty()) continue;
    if (++unfit == 1) first = task->id.str() + ' ' + why;
  }
  if (unfit > 0) {
    return first + " (" + std::to_string(unfit) + " of " + counted(tasks.size(), "task") +
           " not ready)" + framework_hint(tasks);
  }
  const auto required = expected.instances ? expected.instances : expected.marathon_instances;
  if (required && *required != tasks.size()) {
    return app + " has " + counted(tasks.size(), "task") +
           (expected.instances ? ", expected " : ", but Marathon expects ") +
           std::to_string(*required) + framework_hint(tasks);
  }
  return {};
}

std::string digest_of(const AppTasks& tasks) {
  std::string all;
  const auto add = [&all](std::string_view text) { all.append(text) += '\n'; };
  for (const auto& task : tasks) {
    add(task->framework_id.str());
    add(task->id.str());
    add(to_string(task->state));
    add(to_string(health_of(*task)));
    for (const TaskPort& port : task->ports) {
      for (const Endpoint& endpoint : port.endpoints) add(to_string(endpoint));
      for (const VipLabel& vip : port.vips) {
        const auto* name = std::get_if<VipName>(&vip.host);
        add(name != nullptr ? name->str() : std::get<IpAddress>(vip.host).to_string());
        add(std::to_string(vip.port.number()));
      }
    }
  }
  std::array<char, 16> digits{};
  const auto end =
      std::to_chars(digits.data(), digits.data() + digits.size(), gossip::hash_text(all), 16).ptr;
  return {digits.data(), end};
}

}  // namespace muster::daemon
