#include "marathon/core/discovery.hpp"

#include <algorithm>
#include <array>
#include <cstdint>

namespace muster::marathon {
namespace {

/// Starts the cause of a pending task that fails a check. Part of the protocol, like
/// kReadinessCause.
constexpr std::string_view kFailingPrefix = "failing: ";

bool is_failing_last_resort(const CheckedTask& task) {
  return task.health == Health::pending && task.cause.starts_with(kFailingPrefix);
}

/// The kernel connects to such an address over IPv4 (RFC 4291, section 2.5.5.2).
bool is_v4_mapped(const IpAddress& address) {
  constexpr std::array<std::uint8_t, 12> kPrefix{0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xFF, 0xFF};
  return address.is_v6() && std::ranges::equal(address.octets().first(kPrefix.size()), kPrefix);
}

}  // namespace

bool is_allowed_address(const IpAddress& address, bool is_master_local) {
  if (!address.is_unicast() || address.is_link_local() || is_v4_mapped(address)) return false;
  return is_master_local || !address.is_loopback();
}

CheckedTask to_last_resort(CheckedTask task) {
  if (task.health != Health::unhealthy) return task;
  task.health = Health::pending;
  task.cause.insert(0, kFailingPrefix);
  return task;
}

CheckedTask from_last_resort(CheckedTask task) {
  if (!is_failing_last_resort(task)) return task;
  task.health = Health::unhealthy;
  task.cause.erase(0, kFailingPrefix.size());
  return task;
}

std::optional<std::string_view> failure_cause(const CheckedTask& task) {
  const std::string_view cause = task.cause;
  if (is_failing_last_resort(task)) return cause.substr(kFailingPrefix.size());
  return task.health == Health::unhealthy ? std::optional{cause} : std::nullopt;
}

bool fails_after_grace_period(const CheckedTask& task) {
  const std::optional<std::string_view> cause = failure_cause(task);
  return cause && !cause->starts_with(kGracePeriodCause);
}

bool ResultExpiry::is_expired(const FrameworkId& framework, std::optional<TimePoint> last_contact,
                              TimePoint now) {
  TimePoint& deadline = deadlines_.try_emplace(framework, now + kMaxSilence).first->second;
  if (last_contact) {
    deadline = std::max(deadline, *last_contact + kMaxSilence);
  } else {
    deadline = std::min(deadline, now + kHandover);
  }
  return now >= deadline;
}

}  // namespace muster::marathon
