// `muster edge compare`: compares this node's routing with that of a running marathon-lb.

#include <algorithm>
#include <map>
#include <optional>

#include "cli/ask.hpp"
#include "cli/commands.hpp"
#include "cli/http_client.hpp"
#include "cli/show/edge_response.hpp"
#include "cli/table.hpp"
#include "cli/trace/probe.hpp"
#include "edge/core/compare.hpp"

namespace muster::cli {
namespace {

constexpr Duration kFetchTimeout{30'000};  // enough for a thousand apps
constexpr std::uint16_t kMarathonLbPort = 9090;

/// Parses "http://10.0.0.9:9090". The scheme, port and path are optional.
std::optional<Endpoint> find_marathon_lb(const std::string& text) {
  auto url = parse_url(text);
  if (!url || url->https) return std::nullopt;
  if (!url->has_port) url->port = *Port::from(kMarathonLbPort);
  return resolve_url(*url);
}

std::string describe_target(const std::string& backend, bool https) {
  if (backend.empty()) return "no app";
  return printable(backend) + (https ? ", HTTPS only" : "");
}

/// Compares with the ports that are open, which may be fewer than the labels ask for.
std::vector<edge::Difference> find_differences(const edge::MarathonLbConfig& marathon_lb,
                                               const api::Edge& ingress) {
  const api::HaproxyStatus& haproxy = ingress.haproxy;
  const auto is_open = [&haproxy](std::uint64_t port) {
    return std::ranges::binary_search(haproxy.open_ports, port);
  };
  std::map<edge::AppPort, const api::EdgeApp*> apps;
  for (const api::EdgeApp& app : ingress.apps) apps.emplace(edge::AppPort{app.app, app.port}, &app);
  const auto is_closed = [&](const edge::AppPort& port, bool service_port) {
    if (!apps.contains(port)) return false;
    const api::EdgeApp& app = *apps.at(port);
    const bool has_listener =
        app.service_port_error.empty() && is_open(app.service_port.value_or(0));
    return !app.left_out.empty() || (service_port && !has_listener);
  };
  auto differences = edge::compare(marathon_lb, routes_of(ingress), is_closed);
  // These may have other numbers while both programs run on one host.
  for (const auto& [frontend, port] : {std::pair{"marathon_http_in", haproxy.http_port},
                                       std::pair{"marathon_https_in", haproxy.https_port},
                                       std::pair{"marathon_http_appid_in", haproxy.app_id_port}}) {
    const auto served = marathon_lb.shared_frontends.find(frontend);
    if (served == marathon_lb.shared_frontends.end() || is_open(port)) continue;
    differences.push_back({':' + std::to_string(served->second.number()), frontend, "closed"});
  }
  return differences;
}

int show_differences(const std::vector<edge::Difference>& differences,
                     const edge::MarathonLbConfig& marathon_lb) {
  for (const std::string& backend : marathon_lb.unparsed_backends) {
    print(printable(backend) + ": rules from a custom template were not compared\n");
  }
  if (differences.empty()) {
    print("routing is identical: " + std::to_string(marathon_lb.routes.paths().size()) +
          " host routes, " + std::to_string(marathon_lb.routes.ports().size()) + " ports\n");
    return marathon_lb.unparsed_backends.empty() ? kGood : kTrouble;
  }
  Rows rows{{"ROUTE", "MARATHON-LB", "MUSTER"}};
  for (const edge::Difference& difference : differences) {
    rows.push_back(
        {printable(difference.route),
         describe_target(difference.marathon_lb_backend, difference.marathon_lb_redirects),
         describe_target(difference.muster_backend, difference.muster_redirects)});
  }
  print(table(rows));
  const auto is_closed = [](const auto& one) { return one.muster_backend.ends_with("closed"); };
  if (std::ranges::any_of(differences, is_closed)) {
    print("\nrun `muster edge` to see why a port is closed\n");
  }
  return kTrouble;
}

}  // namespace

int compare_edge(const Target& target, const std::string& url) {
  const auto server = find_marathon_lb(url);
  if (!server) return complain("expected marathon-lb's URL, like http://10.0.0.9:9090", kUsage);
  const auto local = ask_daemon(target, "/v1/edge");
  if (!local) return report_edge_error(target, local.error());
  const auto config = http_get(*server, "/_haproxy_getconfig", kFetchTimeout);
  if (!config || config->status != 200) {
    const std::string why =
        config ? "HTTP " + std::to_string(config->status) : config.error().message();
    return complain("cannot fetch the configuration from marathon-lb at " + to_string(*server) +
                    ": " + why);
  }
  const auto hosts = http_get(*server, "/_haproxy_getvhostmap", kFetchTimeout);
  const edge::MarathonLbConfig marathon_lb = edge::parse_marathon_lb_config(
      config->body, hosts && hosts->status == 200 ? std::string_view{hosts->body} : "");
  return show_differences(find_differences(marathon_lb, api::from_json<api::Edge>(*local)),
                          marathon_lb);
}

}  // namespace muster::cli
