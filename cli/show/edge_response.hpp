#pragma once

// Reads the response of `/v1/edge`. An `app` parameter is an element of its `apps` array: one port
// of an app with its instances.

#include <cstddef>
#include <string>
#include <vector>

#include <boost/json/value.hpp>

#include "cli/ask.hpp"
#include "edge/core/routes.hpp"

namespace muster::cli {

/// Joins the parts: "a, b".
std::string with_commas(const std::vector<std::string>& parts);

/// Returns the app's routes: "www.example.org/api", ":10001".
std::vector<std::string> describe_routes(const boost::json::value& app);
/// Returns the number of instances that receive requests.
std::size_t count_serving(const boost::json::value& app);
/// Returns "good", or the reasons why some instances receive no requests.
std::string describe_app_state(const boost::json::value& app);

/// Rebuilds the routes of all apps, or with `serving_only` of the apps that have a healthy
/// instance.
edge::Routes routes_of(const boost::json::value& edge, bool serving_only = false);
/// Returns null if the port is not listed.
const boost::json::value* find_app(const boost::json::value& edge, const edge::AppPort& port);

/// Returns `*.example.org` for `www.example.org`.
std::string wildcard_for(const std::string& host);
/// Returns the name of the matching certificate file, or an empty string.
std::string certificate_file(const boost::json::value& edge, const std::vector<std::string>& hosts,
                             const std::string& ends);

/// Reports a failed request for /v1/edge and returns the exit status. If the node is not an edge
/// node, the message lists the nodes that are.
int report_edge_error(const Target& target, const AskError& error);

/// Returns the display text for an instance state of /v1/edge.
std::string describe_instance_state(const std::string& state);

}  // namespace muster::cli
