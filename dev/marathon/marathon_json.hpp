#pragma once

#include <string>
#include <string_view>

#include "dev/marathon/marathon_state.hpp"

/// Serializes responses and events like Marathon 1.8. Keys, key order and omissions match
/// recordings.
namespace muster::dev {

constexpr std::string_view kMarathonVersion = "1.8.244";

/// GET /v2/info. `leader` is "host:port".
std::string marathon_info(const std::string& framework_id, const std::string& leader);
/// GET /v2/apps.
std::string marathon_apps(const Marathon&, bool with_tasks, bool with_readiness = false);
/// GET /v2/apps/{id}, which always includes the tasks.
std::string marathon_app(const Marathon::AppRecord&, bool with_readiness = false);
/// GET /v2/apps/{id}/tasks, or GET /v2/tasks if `app_id` is empty. Only these routes include the
/// tasks' service ports.
std::string marathon_tasks(const Marathon&, const std::string& app_id);
/// {"message":"..."}
std::string marathon_message(std::string_view text);

// Each event is an `event:` line, a `data:` line and an empty line, all terminated by CR LF.
std::string event_stream_change(bool attached, const std::string& address, WallTime now);
/// For remove_health_check_event and app_terminated_event, which contain only the app ID.
std::string event_of_app(std::string_view type, const std::string& app_id, WallTime now);
std::string event_group_changed(const std::string& version, WallTime now);
/// `type` is deployment_info, deployment_step_success, deployment_success or deployment_failed. The
/// last two ignore `step`.
std::string event_deployment(std::string_view type, const std::string& app_id,
                             const Marathon::Deployment&, std::size_t step, WallTime now);
std::string event_check_added(const App&, const AppHealthCheck&, WallTime now);
std::string event_check_failed(const Marathon::Instance&, const App&, const AppHealthCheck&,
                               WallTime now);
std::string event_check_changed(const Marathon::Instance&, const App&, bool alive, WallTime now);
std::string event_health_changed(const Marathon::Instance&, const App&, std::optional<bool> healthy,
                                 WallTime now);
/// As in Marathon, the event describes `last`: the failure before the one that caused the kill.
std::string event_unhealthy_kill(const Marathon::Instance&, const App&, const CheckResult& last,
                                 WallTime now);
std::string event_status(const Marathon::Instance&, const App&, const std::string& message,
                         WallTime now);
/// `on_agent` is false until a Mesos agent has been chosen.
std::string event_instance(const Marathon::Instance&, const App&, std::string_view condition,
                           bool on_agent, WallTime now);

}  // namespace muster::dev
