#pragma once

// What `/v1/edge` says, for the commands that ask it. An `app` is one of its `apps`: a port of an
// app with the instances behind it.

#include <cstddef>
#include <string>
#include <vector>

#include <boost/json/value.hpp>

#include "cli/ask.hpp"
#include "edge/core/routes.hpp"

namespace muster::cli {

/// "a, b"
std::string with_commas(const std::vector<std::string>& parts);

/// Where people reach it: "www.example.org/api", ":10001".
std::vector<std::string> ways_to(const boost::json::value& app);
/// Instances that get requests.
std::size_t count_serving(const boost::json::value& app);
/// "good", or why not all of it serves.
std::string state_of_app(const boost::json::value& app);

/// The rules of all apps, or of those alone that HAProxy leads requests to: an instance can serve.
edge::Routes routes_of(const boost::json::value& edge, bool serving_only = false);
/// Null: there is none.
const boost::json::value* find_app(const boost::json::value& edge, const edge::AppPort& port);

/// `*.example.org` for `www.example.org`.
std::string wildcard_for(const std::string& host);
/// The file in /etc/muster/certs that holds such a certificate; empty: none does.
std::string certificate_file(const boost::json::value& edge, const std::vector<std::string>& hosts,
                             const std::string& ends);

/// Reports a failed request for /v1/edge and returns the exit status. If the node is not an edge
/// node, the message lists the nodes that are.
int report_edge_error(const Target& target, const AskError& error);

/// Returns the display text for an instance state of /v1/edge.
std::string describe_instance_state(const std::string& state);

}  // namespace muster::cli
