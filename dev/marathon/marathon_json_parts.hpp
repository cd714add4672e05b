#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "dev/apps/app.hpp"
#include "dev/apps/task_plan.hpp"
#include "dev/json_writer.hpp"

/// What Marathon's answers and its events write alike.
namespace muster::dev {

/// In the fewest digits: `128`, `0.1`.
std::string marathon_number(double value);
void marathon_number(JsonWriter&, std::string_view key, double value);
/// {"key":"value"}
void label_object(JsonWriter&, std::string_view key, const std::vector<Label>&);
/// "ipAddresses":[{"ipAddress":..,"protocol":..}]
void ip_addresses(JsonWriter&, const std::vector<std::string>& addresses);
/// One for each of the app's ports that has one on the host; the container's others are left out.
void host_ports(JsonWriter&, const Placement&);
std::string check_json(const AppHealthCheck&);

}  // namespace muster::dev
