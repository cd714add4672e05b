#include "cli/migrate/compare.hpp"

#include <string_view>

#include <boost/json/parse.hpp>

#include "cli/ask.hpp"
#include "cli/http_client.hpp"
#include "cli/table.hpp"
#include "cli/trace/probe.hpp"

namespace muster::cli {
namespace {

constexpr Duration kServerTimeout{30'000};  // dcos-net takes seconds for thousands of VIPs
constexpr std::size_t kMaxPrintedLines = 20;
constexpr std::string_view kVipsRoute = "/v1/vips";
constexpr std::string_view kZoneRoute = "/v1/axfr";

/// A dcos-net or Mesos-DNS server.
struct ComparedServer {
  Endpoint endpoint;
  std::string prefix;                    // the path of a reverse proxy
  std::vector<std::string_view> routes;  // to try, in order
};

/// The error is a message for the user.
Result<ComparedServer, std::string> find_server(const std::string& text) {
  const auto url = parse_url(text);
  if (url && url->https) {
    return text +
           ": HTTPS is not supported; run this on a dcos-net node with http://127.0.0.1:62080";
  }
  if (!url || !url->has_port) {
    return text +
           ": expected a URL like http://127.0.0.1:62080 (dcos-net) or http://10.0.0.1:8123 "
           "(Mesos-DNS)";
  }
  const auto endpoint = resolve_url(*url);
  if (!endpoint) return text + ": cannot resolve " + url->host;
  ComparedServer server{*endpoint, url->path, {kVipsRoute, kZoneRoute}};
  while (server.prefix.ends_with('/')) server.prefix.pop_back();
  for (const std::string_view suffix : {kVipsRoute, kZoneRoute, std::string_view{"/v1"}}) {
    if (!server.prefix.ends_with(suffix)) continue;
    server.prefix.resize(server.prefix.size() - suffix.size());
    if (suffix != "/v1") server.routes = {suffix};
    break;
  }
  return server;
}

void print_section(const std::string& title, const std::vector<std::string>& lines) {
  if (lines.empty()) return;
  print(title + '\n');
  for (std::size_t i = 0; i < lines.size() && i < kMaxPrintedLines; ++i) {
    print("  " + printable(lines[i]) + '\n');
  }
  if (lines.size() > kMaxPrintedLines) {
    print("  and " + std::to_string(lines.size() - kMaxPrintedLines) +
          " more (use --json to see all)\n");
  }
}

int show_comparison(const Target& target, const api::Comparison& comparison) {
  if (target.json) {
    print_json(api::to_json(comparison));
  } else {
    print_section("identical", comparison.alike);
    print_section("intended differences", comparison.better);
    print_section("differences to review before migrating", comparison.look);
    if (comparison.look.empty()) print("no differences to review before migrating\n");
  }
  return comparison.look.empty() ? kGood : kTrouble;
}

int compare_with_dcos_net(const Target& target, const api::Vips& dcos_vips) {
  const auto vips = ask_daemon(target, std::string{kVipsRoute});
  if (!vips) return complain(target, vips.error());
  const auto tasks = ask_daemon(target, "/v1/tasks");
  if (!tasks) return complain(target, tasks.error());
  return show_comparison(target, compare_vips(dcos_vips, api::from_json<api::Vips>(*vips),
                                              api::from_json<api::Tasks>(*tasks), system_resolve));
}

int compare_with_mesos_dns(const Target& target, const boost::json::value& mesos_dns_zone) {
  const auto zone = ask_daemon(target, std::string{kZoneRoute});
  if (!zone) return complain(target, zone.error());
  return show_comparison(target, compare_names(mesos_dns_zone, *zone));
}

}  // namespace

int compare(const Target& target, const std::string& url) {
  const auto server = find_server(url);
  if (!server) return complain(server.error(), kUsage);
  for (const std::string_view route : server->routes) {
    const std::string path = server->prefix + std::string{route};
    const std::string resource = to_string(server->endpoint) + path;
    const auto reply = http_get(server->endpoint, path, kServerTimeout);
    if (!reply) return complain("cannot reach " + resource + ": " + reply.error().message());
    if (reply->status != 200) continue;
    ErrorCode error;
    const boost::json::value body = boost::json::parse(reply->body, error);
    if (error) return complain(resource + " returned invalid JSON");
    if (route == kVipsRoute && body.is_array()) {
      return compare_with_dcos_net(target, api::from_json<api::Vips>(body));
    }
    if (route == kZoneRoute && body.is_object() && body.get_object().contains("Records")) {
      return compare_with_mesos_dns(target, body);
    }
  }
  return complain(url +
                  " serves neither /v1/vips (dcos-net) nor /v1/axfr (Mesos-DNS); check the URL, "
                  "and for Mesos-DNS that EnumerationOn is true");
}

}  // namespace muster::cli
