#include "cli/trace/trace_url.hpp"

#include <algorithm>
#include <vector>

#include <boost/json.hpp>

#include "base/nearest.hpp"
#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/http_client.hpp"
#include "cli/show/edge_response.hpp"
#include "cli/table.hpp"
#include "cli/trace/front_door.hpp"
#include "cli/trace/probe.hpp"
#include "cli/trace/trace_report.hpp"
#include "cli/trace/web_request.hpp"
#include "edge/core/host_patterns.hpp"

namespace muster::cli {
namespace {

using boost::json::value;

constexpr Duration kResponseTimeout{5'000};
constexpr std::size_t kMaxProbedInstances = 16;  // instances

constexpr unsigned kServerErrors = 500;

/// The route that a request matches.
struct RouteMatch {
  bool by_host = false;  // otherwise by service port
  bool tls = false;      // the port expects TLS
  std::optional<edge::Route> now;
  std::optional<edge::Route> wanted;  // the route if every app were healthy
};

bool is_port(const value& edge, const char* key, Port port) {
  const value* const haproxy = at(edge, "haproxy");
  return haproxy != nullptr && number(*haproxy, key) == port.number();
}

std::optional<edge::Route> route_in(const edge::Routes& routes, const WebRequest& request,
                                    bool by_host) {
  if (by_host) {
    const edge::Route* const found = routes.find(request.host, request.path);
    return found == nullptr ? std::nullopt : std::optional{*found};
  }
  for (const auto& [bind, to] : routes.ports()) {
    if (bind.port == request.port) return edge::Route{to, false, {}, {}};
  }
  return std::nullopt;
}

RouteMatch match_route(const value& edge, const WebRequest& request) {
  RouteMatch match;
  match.tls = is_port(edge, "https_port", request.port);
  match.by_host = match.tls || is_port(edge, "http_port", request.port);
  match.now = route_in(routes_of(edge, true), request, match.by_host);
  match.wanted = route_in(routes_of(edge), request, match.by_host);
  return match;
}

/// Returns a configured host that resembles `host`, or an empty string.
std::string similar_host(const std::string& host, const std::vector<std::string>& hosts) {
  if (const auto meant = nearest(host, hosts)) return *meant;
  const auto part = std::ranges::find_if(hosts, [&host](const std::string& one) {
    return one.ends_with('.' + host) || host.ends_with('.' + one);
  });
  return part == hosts.end() ? std::string{} : *part;
}

/// Returns the most specific of the object's `hosts` that matches the name, or an empty string.
std::string matched_host(const value& object, std::string name) {
  if (name.ends_with('.')) name.pop_back();
  const boost::json::array& hosts = list(object, "hosts");
  for (const std::string& candidate : edge::matching_hosts(name)) {
    if (std::ranges::find(hosts, value(candidate)) != hosts.end()) return candidate;
  }
  return {};
}

/// Returns the label problems that disabled a port with the request's host.
std::string explain_disabled_host(const value& edge, const WebRequest& request) {
  std::string out;
  for (const value& problem : list(edge, "problems")) {
    if (matched_host(problem, request.host).empty()) continue;
    out +=
        (out.empty() ? "" : "; ") + printable(text(problem, "app") + ": " + text(problem, "label") +
                                              ' ' + text(problem, "what"));
  }
  return out;
}

std::string explain_missing_route(const value& edge, const WebRequest& request, bool by_host) {
  if (!by_host) {
    return "no app uses port " + std::to_string(request.port.number()) +
           " on this edge node; run `muster edge` to list the routes";
  }
  if (const std::string reason = explain_disabled_host(edge, request); !reason.empty()) {
    return "no route matches " + request.host + request.path + ": " + reason;
  }
  std::vector<std::string> hosts;
  std::vector<std::string> places;
  for (const value& app : list(edge, "apps")) {
    for (const value& one : list(app, "hosts")) {
      hosts.emplace_back(one.get_string());
      if (hosts.back() != request.host && hosts.back() != wildcard_for(request.host)) continue;
      for (const std::string& place : describe_routes(app)) {
        if (place.starts_with(hosts.back())) places.push_back(place);
      }
    }
  }
  if (!places.empty()) {
    return "no route matches " + request.host + request.path +
           "; routes for this host: " + with_commas(places);
  }
  const std::string meant = similar_host(request.host, hosts);
  return "no route matches host " + request.host +
         (meant.empty() ? "; run `muster edge` to list the routes"
                        : "; did you mean " + meant + "?");
}

void check_haproxy(const value& edge, Steps& steps) {
  const value* const haproxy = at(edge, "haproxy");
  if (haproxy == nullptr) return;
  const std::string error = text(*haproxy, "last_error");
  const bool answers = is_true(*haproxy, "answers");
  steps.check(
      answers && error.empty(), "haproxy",
      with_error(answers ? text(*haproxy, "version") + " is running" : "not responding", error));
}

/// Describes the matching rule and its labels: "www.example.org/api (HAPROXY_0_VHOST)".
std::string rule_text(const value& app, const WebRequest& request, bool by_host) {
  if (!by_host) return "port " + std::to_string(request.port.number()) + " (service port)";
  const std::string host = matched_host(app, request.host);
  std::string path;
  const auto look = [&](const char* key, const std::string& asked) {
    for (const value& one : list(app, key)) {
      const std::string prefix{one.get_string()};
      if (asked.starts_with(prefix) && prefix.size() > path.size()) path = prefix;
    }
  };
  look("paths", request.path);
  look("any_case_paths", ascii_lower(request.path));
  const std::string label = "HAPROXY_" + text(app, "port");
  if (host == edge::kAnyHost && !path.empty()) return path + " on any host (" + label + "_PATH)";
  return host + path + " (" + label + "_VHOST" + (path.empty() ? "" : ", " + label + "_PATH") + ")";
}

void check_rule(const value& edge, const value& app, const WebRequest& request,
                const RouteMatch& match, Steps& steps) {
  steps.say(Verdict::good, "rule",
            rule_text(app, request, match.by_host) + " routes to " + text(app, "app"));
  if (match.now && match.now->canary) {
    steps.say(Verdict::good, "rule",
              std::to_string(match.now->canary->percent) + "% of the requests go to the canary " +
                  match.now->canary->to.app);
  }
  if (match.now && match.wanted && match.wanted->to != match.now->to) {
    steps.say(Verdict::unknown, "rule",
              match.wanted->to.app + " would take precedence but has no healthy instance");
  }
  for (const value& problem : list(edge, "problems")) {
    if (text(problem, "app") != text(app, "app")) continue;
    steps.say(Verdict::bad, "label", text(problem, "label") + ' ' + text(problem, "what"));
  }
}

/// Returns the address at which this command can reach HAProxy.
Endpoint listen_endpoint(const value& edge, const Target& target, Port port) {
  const value* const haproxy = at(edge, "haproxy");
  for (const value& one : haproxy == nullptr ? boost::json::array{} : list(*haproxy, "addresses")) {
    const auto address = IpAddress::parse(std::string{one.get_string()});
    if (address && !address->is_unspecified()) return {*address, port};
  }
  return {target.daemon.address, port};
}

/// Returns the address of the app's service port, which BIND_ADDR can override.
Endpoint service_endpoint(const value& edge, const value& app, const Target& target, Port port) {
  const auto own = IpAddress::parse(text(app, "bind_address"));
  return own && !own->is_unspecified() ? Endpoint{*own, port} : listen_endpoint(edge, target, port);
}

void check_certificate(const value& edge, const WebRequest& request, const Reception& got,
                       Steps& steps) {
  if (got.ends.empty()) {
    return steps.say(Verdict::bad, "tls",
                     "no valid certificate for " + request.host + ": the TLS handshake failed (" +
                         got.error + "); add a certificate to /etc/muster/certs");
  }
  const std::string file = certificate_file(edge, got.hosts, got.ends);
  const std::string shown = file.empty() ? "a certificate for " + with_commas(got.hosts) +
                                               " (not among the files that `muster edge` lists)"
                                         : file;
  if (got.fits) {
    return steps.say(Verdict::good, "tls", "serves " + shown + ", which expires on " + got.ends);
  }
  steps.say(Verdict::bad, "tls",
            "no valid certificate for " + request.host + ": clients receive " + shown +
                " and will reject it; add a certificate to /etc/muster/certs");
}

/// Reports HAProxy's actual response, which includes the effect of custom configuration.
void check_response(const value& edge, const Reception& got, Steps& steps) {
  const std::string sent = got.location.empty() ? "" : " with a redirect to " + got.location;
  steps.check(got.error.empty() && got.status < kServerErrors, "answer",
              got.error.empty() ? "HAProxy returned HTTP " + std::to_string(got.status) + sent +
                                      ", " + took(got.milliseconds)
                                : "no response from HAProxy: " + got.error);
  const std::string own = text(*at(edge, "haproxy"), "own_lines");
  if (own.empty()) return;
  steps.say(Verdict::unknown, "edge.d",
            "custom HAProxy configuration in " + own +
                " precedes this rule and may change the routing; see the `answer` step");
}

/// Checks the scheme, redirects, certificate and response.
void check_scheme(const value& edge, const Target& target, const value& app,
                  const WebRequest& request, const RouteMatch& match, const edge::Route& route,
                  Steps& steps) {
  const value* const haproxy = at(edge, "haproxy");
  const bool runs = haproxy != nullptr && is_true(*haproxy, "answers");
  const std::string own = text(app, "certificate");
  const bool tls = match.by_host ? match.tls : !own.empty() || is_true(app, "tls_passthrough");
  if (request.https != tls) {
    return steps.say(Verdict::bad, "tls",
                     "port " + std::to_string(request.port.number()) +
                         (tls ? " accepts only HTTPS" : " accepts only plain HTTP"));
  }
  const bool redirected = route.to_https && !tls;
  if (redirected) {
    steps.say(Verdict::good, "redirect",
              "clients are redirected to https://" + request.host + request.target);
  }
  if (request.path == "/" && !route.root_redirect.empty()) {
    steps.say(Verdict::good, "redirect", "/ redirects to " + route.root_redirect);
  }
  if (is_true(app, "tls_passthrough") && match.by_host) {
    steps.say(Verdict::good, "tls", "passed through; the app presents its own certificate");
  }
  if (!runs || text(app, "mode") != "http") return;
  const Endpoint listener = match.by_host ? listen_endpoint(edge, target, request.port)
                                          : service_endpoint(edge, app, target, request.port);
  const Reception got = knock(listener, request, kResponseTimeout);
  if (redirected) {
    WebRequest next = request;
    next.https = true;
    next.port = Port::parse(text(*haproxy, "https_port")).value_or(request.port);
    check_certificate(
        edge, next, knock(listen_endpoint(edge, target, next.port), next, kResponseTimeout), steps);
  } else if (tls) {
    check_certificate(edge, request, got, steps);
  }
  check_response(edge, got, steps);
}

/// Returns the request as the app receives it, after HTTP_BACKEND_PROXYPASS_PATH.
WebRequest rewrite_for_app(const value& app, WebRequest request) {
  const std::string cut = ascii_lower(text(app, "cut_path"));
  if (cut.empty()) return request;
  const boost::json::array& hosts = list(app, "hosts");
  if (hosts.size() == 1 && !hosts.front().get_string().starts_with('*')) {
    request.host = hosts.front().get_string();
  }
  if (ascii_lower(request.target).starts_with(cut)) {
    request.target.erase(0, cut.size());
    if (!request.target.starts_with('/')) request.target.insert(0, 1, '/');
  }
  return request;
}

/// Returns false if the instances expect TLS, HTTP/2 or the PROXY protocol.
bool accepts_plain_http(const value& app) {
  return text(app, "mode") == "http" &&
         std::ranges::none_of(list(app, "server_options"), [](const value& one) {
           const std::string_view option = one.get_string();
           return option == "ssl" || option.starts_with("proto ") ||
                  option.starts_with("send-proxy");
         });
}

std::vector<HttpTrial> try_instances(const value& app, const std::vector<Endpoint>& instances,
                                     const WebRequest& request) {
  if (accepts_plain_http(app)) {
    const WebRequest inside = rewrite_for_app(app, request);
    return http_try(instances, inside.host_header(), inside.target, kResponseTimeout);
  }
  std::vector<HttpTrial> out;
  for (const Probe& probe : connect_to(instances, kResponseTimeout)) {
    out.push_back({0, probe.milliseconds, probe.error});
  }
  return out;
}

void check_instances(const value& app, const WebRequest& request, Steps& steps) {
  const boost::json::array& all = list(app, "instances");
  const std::string state = describe_app_state(app);
  steps.check(count_serving(app) > 0 && !is_true(app, "waits_for_reload"), "app",
              std::to_string(count_serving(app)) + " of " + std::to_string(all.size()) +
                  " instances receive requests" + (state == "good" ? "" : ": " + state));
  std::vector<Endpoint> asked;
  std::vector<std::string> states;
  for (const value& one : all) {
    const auto endpoint = Endpoint::parse(text(one, "endpoint"));
    if (!endpoint || asked.size() == kMaxProbedInstances) continue;
    asked.push_back(*endpoint);
    states.push_back(text(one, "state"));
  }
  const auto trials = try_instances(app, asked, request);
  for (std::size_t i = 0; i < trials.size(); ++i) {
    const HttpTrial& trial = trials[i];
    const bool in = states[i] == "in";
    const bool good = trial.error.empty() && trial.status < kServerErrors;
    const std::string answer = trial.status == 0
                                   ? " connected in "
                                   : " returned HTTP " + std::to_string(trial.status) + ", ";
    steps.say(!in    ? Verdict::unknown
              : good ? Verdict::good
                     : Verdict::bad,
              "instance",
              to_string(asked[i]) + (in ? "" : " (" + describe_instance_state(states[i]) + ")") +
                  (trial.error.empty() ? answer + took(trial.milliseconds) : ": " + trial.error));
  }
  if (all.size() > asked.size()) {
    steps.say(Verdict::unknown, "instance",
              std::to_string(all.size() - asked.size()) + " more not tested");
  }
}

}  // namespace

int trace_url(const Target& target, const std::string& url) {
  const auto request = read_url(url);
  if (!request) return complain("expected a URL like https://www.example.org/api", kUsage);
  const auto edge = ask_daemon(target, "/v1/edge");
  if (!edge) return report_edge_error(target, edge.error());
  const RouteMatch match = match_route(*edge, *request);
  const auto& route = match.now ? match.now : match.wanted;
  const value* const app = route ? find_app(*edge, route->to) : nullptr;
  if (app == nullptr) {
    const std::string unknown = not_known_yet(target);
    return complain(unknown.empty() ? explain_missing_route(*edge, *request, match.by_host)
                                    : unknown);
  }
  Steps steps{target.json};
  check_haproxy(*edge, steps);
  check_rule(*edge, *app, *request, match, steps);
  check_scheme(*edge, target, *app, *request, match, *route, steps);
  check_instances(*app, *request, steps);
  return steps.finish();
}

}  // namespace muster::cli
