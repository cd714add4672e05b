#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "dev/apps/app.hpp"
#include "dev/apps/app_reader.hpp"

/// The parts of an app definition, in whichever of Marathon's forms they are given. All throw
/// AppFault.
namespace muster::dev {

constexpr unsigned kMaxInstances = 1000;         // each is a process on this machine
constexpr double kMaxSeconds = 7 * 24 * 3600.0;  // a week: more is a slip

constexpr std::string_view kWantedId =
    "an ID such as /group/web, with segments of lowercase letters, digits, '-' and inner dots";

/// Returns `written` as an absolute path below `group`, or nothing if a segment is invalid.
std::optional<std::string> resolve_path(std::string_view written, const std::string& group);
/// The path of an app or a group, made absolute below `group`: "/product/web". Empty for the root.
std::string path_field(const JsonPlace& place, const std::string& group);
/// An object of strings, in the order in which Marathon reports them.
std::vector<Label> labels_field(const JsonPlace& place);
/// Without secrets, which have no value here.
std::vector<Label> environment_field(const JsonPlace& place);

/// What Marathon makes of `networks`, `ipAddress` and `container/docker/network`.
void read_network(const JsonPlace& app, App& into);
/// What it makes of `portMappings`, `portDefinitions`, `ports` and `ipAddress/discovery`. After
/// read_network().
void read_ports(const JsonPlace& app, App& into);
/// After read_ports().
void read_health(const JsonPlace& app, App& into);
/// After read_ports().
void read_readiness(const JsonPlace& app, App& into);
/// Reads the field `check`. Call it after read_ports().
void read_general_check(const JsonPlace& app, App& into);
/// Reads the path of an HTTP health check.
std::string health_path_field(const JsonPlace& place);
/// Reads the timing fields, which the health checks of apps and pods have in common.
void read_health_times(const JsonPlace& place, AppHealthCheck& check);

/// Reads all fields of a pod definition except `id`.
void read_pod(const JsonPlace& pod, bool stand_ins, App& into);
/// Reads an app's `musterDev` field. Call it after read_health().
void read_task_style(const JsonPlace& definition, App& into);

}  // namespace muster::dev
