#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "marathon/core/sse.hpp"

namespace muster::marathon {

/// The subscribed event types, which report changes of tasks, health and apps. The first confirms
/// the subscription. `instance_health_changed_event` is omitted because it duplicates
/// `health_status_changed_event`.
inline constexpr std::array<std::string_view, 8> kEventTypes{
    "event_stream_attached",     "status_update_event",  "instance_changed_event",
    "failed_health_check_event", "app_terminated_event", "health_status_changed_event",
    "deployment_info",           "deployment_success"};

/// The apps that an event refers to. Events can be lost or reordered, so they only trigger requests
/// for the current state.
struct Hint {
  std::string type;  // one of kEventTypes, or empty for other events
  std::vector<std::string> apps;
  /// The app version in the event, in Unix milliseconds; 0 if it has none.
  std::int64_t version = 0;
  bool all = false;  // any app may have changed
};

Hint parse_hint(const SseEvent& event);

/// Returns true for a valid app or pod ID, such as "/shop/web". Only valid IDs are used in URLs.
bool is_app_id(std::string_view id) noexcept;

/// Returns true if /v2/apps/{id} may address another resource: `/v2/apps/shop/tasks` lists the
/// tasks of `/shop`. Marathon before 1.8 accepts such app IDs, and only the app list shows these
/// apps.
bool has_reserved_segment(std::string_view id);

}  // namespace muster::marathon
