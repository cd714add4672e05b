#include "base/marathon_id.hpp"

#include <string>

#include "base/app.hpp"
#include "base/text.hpp"

namespace muster {
namespace {

constexpr std::size_t kUuidLength = 36;
constexpr std::size_t kUuidFirstDash = 8;
/// Version 1 UUIDs count 100 ns ticks from 1582-10-15 (RFC 9562 §5.1).
constexpr std::uint64_t kUuidTicksPerMs = 10'000;
constexpr std::uint64_t kUuidTicksAtUnixEpoch = 0x01B21DD213814000;
/// The year 2100. Some schedulers draw all 128 bits at random, so one ID in 16 claims version 1.
constexpr std::uint64_t kMaxUuidTimeMs = 4'102'444'800'000;

std::optional<std::int64_t> parse_uuid_time(std::string_view uuid) {
  for (const std::size_t dash : {8U, 13U, 18U, 23U}) {
    if (uuid[dash] != '-') return std::nullopt;
  }
  const auto low = parse_number<std::uint64_t>(uuid.substr(0, 8), 16);
  const auto middle = parse_number<std::uint64_t>(uuid.substr(9, 4), 16);
  const auto high = parse_number<std::uint64_t>(uuid.substr(14, 4), 16);
  const auto node = parse_number<std::uint64_t>(uuid.substr(24), 16);
  if (!low || !middle || !high || !node || *high >> 12 != 1) return std::nullopt;
  const std::uint64_t ticks = (*high & 0xFFF) << 48 | *middle << 32 | *low;
  if (ticks < kUuidTicksAtUnixEpoch) return std::nullopt;
  const std::uint64_t time_ms = (ticks - kUuidTicksAtUnixEpoch) / kUuidTicksPerMs;
  if (time_ms > kMaxUuidTimeMs) return std::nullopt;
  return static_cast<std::int64_t>(time_ms);
}

}  // namespace

Incarnation incarnation_of(const TaskId& id) {
  const std::string_view text = id.str();
  const std::size_t dot = text.rfind('.');
  if (dot == std::string_view::npos) return {text, 0};
  const auto number = parse_number<std::uint64_t>(text.substr(dot + 1));
  const std::string_view instance = text.substr(0, dot);
  // Other schedulers number concurrent tasks in the same way: `worker.1`, `worker.2`.
  if (!number || task_prefix(TaskId{std::string{instance}}).empty()) return {text, 0};
  return {instance, *number};
}

std::optional<std::int64_t> uuid_time_ms(const TaskId& id) {
  const std::string_view text = id.str();
  for (std::size_t dash = text.find('-', kUuidFirstDash); dash != std::string_view::npos;
       dash = text.find('-', dash + 1)) {
    const std::string_view uuid = text.substr(dash - kUuidFirstDash, kUuidLength);
    if (uuid.size() < kUuidLength) break;
    if (const auto time = parse_uuid_time(uuid)) return time;
  }
  return std::nullopt;
}

}  // namespace muster
