#pragma once

#include <array>
#include <string>
#include <string_view>
#include <vector>

#include "marathon/core/sse.hpp"

namespace muster::marathon {

/// The subscribed event types, which report changes of tasks, health and apps. The first confirms
/// the subscription. A failure in the grace period sends only `instance_health_changed_event`.
inline constexpr std::array<std::string_view, 12> kEventTypes{"event_stream_attached",
                                                              "status_update_event",
                                                              "instance_changed_event",
                                                              "failed_health_check_event",
                                                              "health_status_changed_event",
                                                              "instance_health_changed_event",
                                                              "api_post_event",
                                                              "group_change_success",
                                                              "app_terminated_event",
                                                              "deployment_info",
                                                              "deployment_success",
                                                              "deployment_failed"};

/// The apps that an event refers to. Events can be lost or reordered, so they only trigger requests
/// for the current state. The exception is the outcome of a deployment, which only events report.
struct Hint {
  std::string type;  // one of kEventTypes, or empty for other events
  std::vector<std::string> apps;
  std::string deployment;  // its ID, in the event for the end of a deployment
  bool all = false;        // any app may have changed
};

Hint parse_hint(const SseEvent& event);

/// Returns true for a valid app or pod ID, such as "/shop/web". Only valid IDs are used in URLs.
bool is_app_id(std::string_view id) noexcept;

/// Returns true if /v2/apps/{id} may address another resource: `/v2/apps/shop/tasks` lists the
/// tasks of `/shop`. Marathon before 1.8 accepts such app IDs, and only the app list shows these
/// apps.
bool has_reserved_segment(std::string_view id);

}  // namespace muster::marathon
