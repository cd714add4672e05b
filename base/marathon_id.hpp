#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "base/id.hpp"

namespace muster {

/// A task ID without the counter that Marathon increments when it restarts an instance. The
/// counter ends the IDs of all tasks since Marathon 1.8, and of tasks with volumes before that.
struct Incarnation {
  std::string_view instance;  // refers to the text of the task ID
  std::uint64_t number = 0;   // 0 if the ID has no counter
};
Incarnation incarnation_of(const TaskId& id);

/// Returns the Unix time, in milliseconds, of the first version 1 UUID in `id`. Marathon generates
/// that UUID when it creates the instance, and keeps it for all incarnations.
std::optional<std::int64_t> uuid_time_ms(const TaskId& id);

}  // namespace muster
