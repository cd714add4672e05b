#include "cli/show/edge_response.hpp"

#include <algorithm>
#include <map>
#include <utility>

#include <boost/json.hpp>

#include "base/text.hpp"
#include "cli/ask.hpp"

namespace muster::cli {
namespace {

std::vector<std::string> texts_at(const boost::json::value& value, std::string_view key) {
  std::vector<std::string> out;
  for (const boost::json::value& one : list(value, key)) {
    if (one.is_string()) out.emplace_back(one.get_string());
  }
  return out;
}

edge::PortRules rules_of(const boost::json::value& app) {
  edge::PortRules rules;
  rules.index = static_cast<std::size_t>(number(app, "port"));
  rules.port = Port::parse(text(app, "service_port"));
  rules.mode = text(app, "mode") == "http" ? edge::Mode::http : edge::Mode::tcp;
  rules.hosts = texts_at(app, "hosts");
  for (std::string& path : texts_at(app, "paths")) rules.paths.push_back({std::move(path), false});
  for (std::string& path : texts_at(app, "any_case_paths")) {
    rules.paths.push_back({std::move(path), true});
  }
  rules.weight = static_cast<std::int64_t>(number(app, "weight"));
  rules.redirect_to_https = is_true(app, "redirect_to_https");
  rules.root_redirect = text(app, "root_redirect");
  rules.canary_percent = muster::parse_number<unsigned>(text(app, "canary_percent"));
  rules.dedicated.tls_passthrough = is_true(app, "tls_passthrough");
  rules.dedicated.bind_address = IpAddress::parse(text(app, "bind_address"));
  return rules;
}

}  // namespace

std::string with_commas(const std::vector<std::string>& parts) {
  std::string out;
  for (const std::string& part : parts) out += (out.empty() ? "" : ", ") + part;
  return out;
}

std::vector<std::string> describe_routes(const boost::json::value& app) {
  std::vector<std::string> out;
  const auto paths = texts_at(app, "paths");
  for (const std::string& host : texts_at(app, "hosts")) {
    if (paths.empty()) out.push_back(host);
    for (const std::string& path : paths) out.push_back(host + path);
  }
  if (const std::string port = text(app, "service_port"); !port.empty()) out.push_back(':' + port);
  return out;
}

std::size_t count_serving(const boost::json::value& app) {
  return static_cast<std::size_t>(std::ranges::count_if(
      list(app, "instances"), [](const auto& one) { return text(one, "state") == "in"; }));
}

std::string describe_app_state(const boost::json::value& app) {
  if (!text(app, "left_out").empty()) return "left out";
  std::vector<std::string> parts;
  if (!text(app, "service_port_error").empty()) parts.emplace_back("service port closed");
  if (is_true(app, "waits_for_reload")) parts.emplace_back("reload pending");
  if (number(app, "without_slot") > 0) {
    parts.push_back(text(app, "without_slot") + " waiting for a reload");
  }
  if (count_serving(app) == 0) parts.emplace_back("no healthy instance");
  for (const char* state :
       {"rests", "unfit", "host down", "agent unreachable", "drained", "replaced"}) {
    const auto count = std::ranges::count_if(
        list(app, "instances"), [state](const auto& one) { return text(one, "state") == state; });
    if (count > 0) parts.push_back(std::to_string(count) + ' ' + describe_instance_state(state));
  }
  return parts.empty() ? "good" : with_commas(parts);
}

edge::Routes routes_of(const boost::json::value& edge, bool serving_only) {
  std::map<std::string, std::vector<edge::PortRules>> apps;
  for (const boost::json::value& app : list(edge, "apps")) {
    if (!serving_only || count_serving(app) > 0) apps[text(app, "app")].push_back(rules_of(app));
  }
  edge::Routes routes;
  for (auto& [app, ports] : apps) routes.set({app, {}, std::move(ports), {}});
  return routes;
}

const boost::json::value* find_app(const boost::json::value& edge, const edge::AppPort& port) {
  const boost::json::array& apps = list(edge, "apps");
  const auto found = std::ranges::find_if(apps, [&port](const boost::json::value& app) {
    return text(app, "app") == port.app && number(app, "port") == static_cast<double>(port.index);
  });
  return found == apps.end() ? nullptr : &*found;
}

std::string wildcard_for(const std::string& host) {
  const std::size_t dot = host.find('.');
  return dot == std::string::npos ? std::string{} : '*' + host.substr(dot);
}

std::string certificate_file(const boost::json::value& edge, const std::vector<std::string>& hosts,
                             const std::string& ends) {
  const boost::json::value* const certificates = at(edge, "certificates");
  if (certificates == nullptr) return {};
  for (const boost::json::value& one : list(*certificates, "served")) {
    if (texts_at(one, "hosts") == hosts && text(one, "ends") == ends) return text(one, "file");
  }
  return {};
}

int report_edge_error(const Target& target, const AskError& error) {
  constexpr unsigned kNoEdgeSection = 404;
  if (error.status != kNoEdgeSection) return complain(target, error);
  const auto nodes = ask_daemon(target, "/v1/nodes");
  std::vector<std::string> edges;
  for (const boost::json::value& node : nodes ? list(*nodes, "nodes") : boost::json::array{}) {
    const auto endpoints = texts_at(node, "endpoints");
    if (!is_true(node, "edge") || endpoints.empty()) continue;
    const auto endpoint = Endpoint::parse(endpoints.front());
    if (endpoint) edges.push_back(endpoint->address.to_string());
  }
  return complain("this node is not an edge node: its configuration has no [edge] section; " +
                  (edges.empty() ? "no other edge node is known"
                                 : "run this command on " + with_commas(edges)));
}

std::string describe_instance_state(const std::string& state) {
  if (state == "rests") return "ejected";
  if (state == "agent unreachable") return "on an unreachable Mesos agent";
  return state == "unfit" ? "not healthy" : state;
}

}  // namespace muster::cli
