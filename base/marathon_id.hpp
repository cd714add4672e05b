#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "base/id.hpp"

namespace muster {

/// The parts of a Marathon task ID. They refer to the text of that ID, which has one of the forms:
///
///     PATH.instance-UUID.CONTAINER.COUNTER   since Marathon 1.8; an app's container is `_app`
///     PATH.instance-UUID[.CONTAINER]         also with `marathon-`
///     PATH.UUID[.COUNTER]                    also used by other schedulers
struct MarathonId {
  std::string_view path;  // `shop_web` for the app /shop/web
  std::string_view uuid;
  std::string_view container;  // empty for the task of an app
  std::optional<std::uint64_t> counter;
  std::string_view instance;  // the ID up to the end of the UUID
  bool has_marker = false;    // `instance-` or `marathon-` precedes the UUID
};
/// Paths and containers may themselves contain UUIDs and markers. If an ID fits several forms, the
/// first of the above applies.
std::optional<MarathonId> parse_marathon_id(const TaskId& id) noexcept;

/// A task ID without the counter that Marathon increments when it restarts an instance. The
/// counter ends the IDs of all tasks since Marathon 1.8, and of tasks with volumes before that.
struct Incarnation {
  std::string_view instance;  // refers to the text of the task ID
  std::uint64_t number = 0;   // 0 if the ID has no counter
};
Incarnation incarnation_of(const TaskId& id);

/// Returns the Unix time, in milliseconds, of a task's UUID if that has version 1. Marathon
/// generates it when it creates the instance, and keeps it for all incarnations. For an ID of
/// another form, the first such UUID counts.
std::optional<std::int64_t> uuid_time_ms(const TaskId& id);

}  // namespace muster
