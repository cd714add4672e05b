// `muster edge compare`: compares this node's routing with that of a running marathon-lb.

#include <optional>

#include <boost/json.hpp>

#include "cli/ask.hpp"
#include "cli/commands.hpp"
#include "cli/http_client.hpp"
#include "cli/show/edge_response.hpp"
#include "cli/table.hpp"
#include "cli/trace/probe.hpp"
#include "edge/core/compare.hpp"

namespace muster::cli {
namespace {

namespace json = boost::json;

constexpr Duration kFetchTimeout{30'000};  // enough for a thousand apps
constexpr std::uint16_t kPort = 9090;

/// Parses "http://10.0.0.9:9090". The scheme, port and path are optional.
std::optional<Endpoint> parse_balancer_url(std::string url) {
  if (const std::size_t scheme = url.find("://"); scheme != std::string::npos) {
    if (url.substr(0, scheme) != "http") return std::nullopt;
    url.erase(0, scheme + 3);
  }
  url.resize(std::min(url.find('/'), url.size()));
  if (const auto at = Endpoint::parse(url)) return at;
  const std::size_t colon = std::min(url.find(':'), url.size());
  const auto port = colon < url.size() ? Port::parse(url.substr(colon + 1)) : Port::from(kPort);
  const auto found = system_resolve(url.substr(0, colon));
  if (!port || found.empty()) return std::nullopt;
  return Endpoint{found.front(), *port};
}

std::string describe_target(const std::string& backend, bool https) {
  if (backend.empty()) return "no app";
  return printable(backend) + (https ? ", HTTPS only" : "");
}

int show_differences(const std::vector<edge::Difference>& found,
                     const edge::MarathonLbConfig& marathon_lb) {
  for (const std::string& backend : marathon_lb.unparsed_backends) {
    print(printable(backend) + ": rules from a custom template were not compared\n");
  }
  if (found.empty()) {
    print("routing is identical: " + std::to_string(marathon_lb.routes.paths().size()) +
          " host routes, " + std::to_string(marathon_lb.routes.ports().size()) + " ports\n");
    return marathon_lb.unparsed_backends.empty() ? kGood : kTrouble;
  }
  std::vector<std::vector<std::string>> rows{{"ROUTE", "MARATHON-LB", "MUSTER"}};
  for (const edge::Difference& one : found) {
    rows.push_back({printable(one.route),
                    describe_target(one.marathon_lb_backend, one.marathon_lb_redirects),
                    describe_target(one.muster_backend, one.muster_redirects)});
  }
  print(table(rows));
  return kTrouble;
}

}  // namespace

int compare_edge(const Target& target, const std::string& url) {
  const auto at = parse_balancer_url(url);
  if (!at) return complain("expected marathon-lb's URL, like http://10.0.0.9:9090", kUsage);
  const auto local = ask_daemon(target, "/v1/edge");
  if (!local) return report_edge_error(target, local.error());
  const auto config = http_get(*at, "/_haproxy_getconfig", kFetchTimeout);
  if (!config || config->status != 200) {
    const std::string why =
        config ? "HTTP " + std::to_string(config->status) : config.error().message();
    return complain("cannot fetch the configuration from marathon-lb at " + to_string(*at) + ": " +
                    why);
  }
  const auto hosts = http_get(*at, "/_haproxy_getvhostmap", kFetchTimeout);
  const edge::MarathonLbConfig marathon_lb = edge::parse_marathon_lb_config(
      config->body, hosts && hosts->status == 200 ? std::string_view{hosts->body} : "");
  return show_differences(edge::compare(marathon_lb, routes_of(*local)), marathon_lb);
}

}  // namespace muster::cli
