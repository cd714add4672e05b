#include "base/marathon_id.hpp"

#include <array>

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

bool is_uuid(std::string_view text) noexcept {
  return text.size() == kUuidLength && text[8] == '-' && text[13] == '-' && text[18] == '-' &&
         text[23] == '-';
}

/// A dot-separated part of an ID, and the text before its dot.
struct IdSegment {
  std::string_view before;
  std::string_view text;
};

/// Returns an empty segment if `id` has no dot.
IdSegment last_segment(std::string_view id) noexcept {
  const std::size_t dot = id.rfind('.');
  if (dot == std::string_view::npos) return {};
  return {id.substr(0, dot), id.substr(dot + 1)};
}

}  // namespace

std::optional<MarathonId> parse_marathon_id(const TaskId& id) noexcept {
  // Only the path can contain dots, so the other parts are found from the end.
  const IdSegment last = last_segment(id.str());
  const IdSegment second = last_segment(last.before);
  const auto counter = parse_number<std::uint64_t>(last.text);
  const IdSegment third = counter ? last_segment(second.before) : IdSegment{};
  const std::array<MarathonId, 3> marked_forms{{
      {third.before, third.text, second.text, counter, second.before, true},
      {second.before, second.text, last.text, std::nullopt, last.before, true},
      {last.before, last.text, {}, std::nullopt, id.str(), true},
  }};
  std::optional<MarathonId> without_uuid;  // other schedulers have IDs such as `kafka.instance-1`
  for (MarathonId form : marked_forms) {
    if (!form.uuid.starts_with("instance-") && !form.uuid.starts_with("marathon-")) continue;
    form.uuid.remove_prefix(form.uuid.find('-') + 1);
    if (form.container.starts_with('_')) form.container = {};
    if (is_uuid(form.uuid)) return form;
    if (!without_uuid) without_uuid = form;
  }
  if (is_uuid(last.text)) return MarathonId{last.before, last.text, {}, std::nullopt, id.str()};
  if (counter && is_uuid(second.text)) {
    return MarathonId{second.before, second.text, {}, counter, last.before};
  }
  return without_uuid;
}

Incarnation incarnation_of(const TaskId& id) {
  const auto parts = parse_marathon_id(id);
  if (!parts || !parts->counter) return {id.str(), 0};
  return {last_segment(id.str()).before, *parts->counter};
}

std::optional<std::int64_t> uuid_time_ms(const TaskId& id) {
  const auto parts = parse_marathon_id(id);
  if (parts && is_uuid(parts->uuid)) return parse_uuid_time(parts->uuid);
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
