#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include <boost/json/value.hpp>

namespace muster::testing {

using History = std::vector<boost::json::value>;

/// The order in which the emulator creates the instances that exist when a recording begins.
enum class InitialOrder : std::uint8_t { as_listed, reversed };

/// Sends a history's requests and faults to an emulated Marathon in virtual time, and returns the
/// history that the emulator produces, with the recording's instance IDs.
///
/// The recording supplies only what is outside of Marathon: when Mesos offers resources, when tasks
/// start, crash and become unreachable, how they respond to checks, and how long they take to exit.
/// A task is killed only if the emulator orders it.
///
/// The result has lines of the kinds `marathon_event`, `action` and `marathon_body`. A line of the
/// kind `early_launch` names a task that the real Marathon launched during the emulator's backoff.
History replay_on_emulator(const History& recording, InitialOrder order);

/// Returns a member that is a string, or an empty string.
std::string text_of(const boost::json::value& object, std::string_view key);
double time_of(const boost::json::value& line);
bool is_marathon_event(const boost::json::value& line);
/// Returns true for a request that kills one task. The emulator's API lacks it, so it is replayed
/// as a fault.
bool is_task_kill(const boost::json::value& line);
/// Returns true for a response that lists all apps with their tasks.
bool is_app_list(const boost::json::value& line);
/// Returns `web.instance-UUID` for the ID of an instance or one of its tasks.
std::string instance_of(const std::string& id);

}  // namespace muster::testing
