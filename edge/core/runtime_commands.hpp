#pragma once

#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "edge/core/backends.hpp"
#include "edge/core/slots.hpp"

namespace muster::edge {

// Builds commands for HAProxy's runtime API. Commands have no line terminator.

using Map = std::map<std::string, std::string>;

/// Appends the commands that apply `slot` to a server of `backend`.
void append_slot(std::string_view backend, std::size_t index, const Slot& slot, bool moves,
                 std::vector<std::string>& commands);

/// Appends the commands that change a map from `before` to `after`, with deletions last.
void append_map(std::string_view file, const Map& before, const Map& after,
                std::vector<std::string>& commands);

/// Joins commands into lines that fit HAProxy's buffer.
std::vector<std::string> batch_commands(std::span<const std::string> commands);

/// Returns the first error in the response to such a line, or an empty string.
std::string first_command_error(std::string_view response);

/// Returns true for a command of append_slot() that takes a server out of service.
bool is_deactivation(const std::string& command);

}  // namespace muster::edge
