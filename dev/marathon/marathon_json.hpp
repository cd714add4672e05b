#pragma once

#include <string>
#include <string_view>

#include "dev/marathon/marathon_state.hpp"

/// Serializes responses and events like Marathon 1.11. Keys, key order and omissions match
/// recordings.
namespace muster::dev {

constexpr std::string_view kMarathonVersion = "1.11.26";
constexpr std::string_view kLockedMessage =
    "App is locked by one or more deployments. Override with the option '?force=true'. View "
    "details at '/v2/deployments/<DEPLOYMENT_ID>'.";

/// GET /v2/info. `leader` is "host:port".
std::string marathon_info(const std::string& framework_id, const std::string& leader,
                          const MarathonOptions& options);
/// GET /v2/apps.
std::string marathon_apps(const Marathon&, bool with_tasks, bool with_readiness = false);
/// GET /v2/apps/{id}, which always includes the tasks.
std::string marathon_app(const AppRecord&, bool with_readiness = false);
/// The response to POST /v2/apps.
std::string marathon_created_app(const AppRecord&);
/// An app's definition without its status.
std::string marathon_definition(const AppVersion&);
/// GET /v2/deployments.
std::string marathon_deployments(const Marathon&);
/// GET /v2/pods/{id}: the definition with Marathon's defaults filled in.
std::string marathon_pod(const App& pod);
/// GET /v2/pods.
std::string marathon_pods(const Marathon&);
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
std::string event_group_change_failed(const std::string& version, std::string_view reason,
                                      WallTime now);
std::string event_api_post(const AppVersion&, const std::string& client, const std::string& uri,
                           WallTime now);
/// `type` is pod_created_event, pod_updated_event or pod_deleted_event.
std::string event_pod_change(std::string_view type, const std::string& client,
                             const std::string& uri, WallTime now);
/// `type` is deployment_info or deployment_step_success.
std::string event_deployment_step(std::string_view type, const App&, const Deployment&,
                                  DeploymentStep step, WallTime now);
std::string event_deployment_success(const App&, const Deployment&, WallTime now);
std::string event_deployment_failed(const App&, const Deployment&, std::string_view reason,
                                    WallTime now);
std::string event_check_added(const App&, const AppHealthCheck&, WallTime now);
std::string event_check_failed(const Instance&, const AppHealthCheck&, WallTime now);
std::string event_check_changed(const Instance&, bool alive, WallTime now);
std::string event_health_changed(const Instance&, std::optional<bool> healthy, WallTime now);
/// As in Marathon, the event describes `last`: the failure before the one that caused the kill.
std::string event_unhealthy_kill(const Instance&, const CheckResult& last, WallTime now);
/// `task_id` selects one of a pod's tasks.
std::string event_status(const Instance&, const std::string& task_id, const std::string& message,
                         WallTime now);
std::string event_instance(const Instance&, std::string_view condition, WallTime now);
/// The end of a task whose instance Marathon had expunged.
std::string event_unknown_instance_terminated(const TaskRef&, WallTime now);

}  // namespace muster::dev
