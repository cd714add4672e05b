#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "dev/apps/app.hpp"
#include "dev/apps/task_plan.hpp"
#include "dev/json_writer.hpp"
#include "dev/marathon/marathon_model.hpp"

/// JSON fragments that Marathon's responses and events have in common.
namespace muster::dev {

/// Formats a number without trailing zeros: `128`, `0.1`.
std::string marathon_number(double value);
void marathon_number(JsonWriter&, std::string_view key, double value);
/// {"key":"value"}
void label_object(JsonWriter&, std::string_view key, const std::vector<Label>&);
/// "ipAddresses":[{"ipAddress":..,"protocol":..}]
void ip_addresses(JsonWriter&, const std::vector<std::string>& addresses);
/// Writes the task's host ports as array elements. Ports without a host port are omitted.
void host_ports(JsonWriter&, const Placement&);
std::string check_json(const AppHealthCheck&);
/// {"actions":[{"action":..,"app":..}]}
std::string step_json(const App&, DeploymentStep);
/// "id":..,"steps":[..],"version":..
void plan_fields(JsonWriter&, const App&, const Deployment&);
/// "readinessCheckResults":[..]
void readiness_results(JsonWriter&, const AppRecord&);

}  // namespace muster::dev
