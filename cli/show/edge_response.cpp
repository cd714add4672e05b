#include "cli/show/edge_response.hpp"

#include <algorithm>
#include <map>
#include <utility>

#include "api/cluster.hpp"
#include "base/text.hpp"

namespace muster::cli {
namespace {

edge::PortRules rules_of(const api::EdgeApp& app) {
  edge::PortRules rules;
  rules.index = app.port;
  rules.port = Port::from(app.service_port.value_or(0));
  rules.mode = app.mode == "http" ? edge::Mode::http : edge::Mode::tcp;
  rules.hosts = app.hosts;
  for (const std::string& path : app.paths) rules.paths.push_back({path, false});
  for (const std::string& path : app.any_case_paths) rules.paths.push_back({path, true});
  rules.weight = app.weight;
  rules.redirect_to_https = app.redirect_to_https;
  rules.root_redirect = app.root_redirect;
  if (app.canary_percent) rules.canary_percent = static_cast<unsigned>(*app.canary_percent);
  rules.dedicated.tls_passthrough = app.tls_passthrough;
  rules.dedicated.bind_address = IpAddress::parse(app.bind_address);
  return rules;
}

std::size_t count_instances(const api::EdgeApp& app, std::string_view state) {
  return static_cast<std::size_t>(
      std::ranges::count(app.instances, state, &api::EdgeInstance::state));
}

}  // namespace

std::vector<std::string> describe_routes(const api::EdgeApp& app) {
  std::vector<std::string> routes;
  for (const std::string& host : app.hosts) {
    if (app.paths.empty()) routes.push_back(host);
    for (const std::string& path : app.paths) routes.push_back(host + path);
  }
  if (app.service_port) routes.push_back(':' + std::to_string(*app.service_port));
  return routes;
}

std::size_t count_serving(const api::EdgeApp& app) {
  return count_instances(app, "in");
}

std::string describe_app_state(const api::EdgeApp& app) {
  if (!app.left_out.empty()) return "left out";
  std::vector<std::string> parts;
  if (!app.service_port_error.empty()) parts.emplace_back("service port closed");
  if (app.waits_for_reload) parts.emplace_back("reload pending");
  if (app.without_slot > 0) {
    parts.push_back(std::to_string(app.without_slot) + " waiting for a reload");
  }
  if (count_serving(app) == 0) parts.emplace_back("no healthy instance");
  for (const char* state :
       {"rests", "unfit", "host down", "agent unreachable", "drained", "replaced"}) {
    const std::size_t count = count_instances(app, state);
    if (count > 0) parts.push_back(std::to_string(count) + ' ' + describe_instance_state(state));
  }
  return parts.empty() ? "good" : join(parts);
}

std::string describe_instance_state(const std::string& state) {
  if (state == "rests") return "ejected";
  if (state == "agent unreachable") return "on an unreachable Mesos agent";
  return state == "unfit" ? "not healthy" : state;
}

edge::Routes routes_of(const api::Edge& ingress, bool serving_only) {
  std::map<std::string, std::vector<edge::PortRules>> apps;
  for (const api::EdgeApp& app : ingress.apps) {
    if (!serving_only || count_serving(app) > 0) apps[app.app].push_back(rules_of(app));
  }
  edge::Routes routes;
  for (auto& [app, ports] : apps) routes.set({app, {}, std::move(ports), {}});
  return routes;
}

const api::EdgeApp* find_app(const api::Edge& ingress, const edge::AppPort& port) {
  for (const api::EdgeApp& app : ingress.apps) {
    if (app.app == port.app && app.port == port.index) return &app;
  }
  return nullptr;
}

std::string certificate_file(const api::Edge& ingress, const std::vector<std::string>& hosts,
                             const std::string& expiry_date) {
  for (const api::Certificate& certificate : ingress.certificates.served) {
    if (certificate.hosts == hosts && certificate.ends == expiry_date) return certificate.file;
  }
  return {};
}

int report_edge_error(const Target& target, const AskError& error) {
  if (error.status != kHttpNotFound) return complain(target, error);
  std::vector<std::string> edges;
  for (const api::Node& node : fetch_or_empty<api::Nodes>(target, "/v1/nodes").nodes) {
    if (!node.edge || node.endpoints.empty()) continue;
    const auto endpoint = Endpoint::parse(node.endpoints.front());
    if (endpoint) edges.push_back(endpoint->address.to_string());
  }
  return complain(
      "this node is not an edge node: its configuration has no [edge] section; " +
      (edges.empty() ? "no other edge node is known" : "run this command on " + join(edges)));
}

}  // namespace muster::cli
