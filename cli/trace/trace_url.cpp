#include "cli/trace/trace_url.hpp"

#include <algorithm>
#include <array>
#include <utility>
#include <vector>

#include "base/nearest.hpp"
#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/http_client.hpp"
#include "cli/show/diagnosis.hpp"
#include "cli/show/edge_response.hpp"
#include "cli/table.hpp"
#include "cli/trace/probe.hpp"
#include "cli/trace/trace_host.hpp"
#include "cli/trace/trace_node.hpp"
#include "cli/trace/trace_report.hpp"
#include "edge/core/host_patterns.hpp"

namespace muster::cli {
namespace {

constexpr std::size_t kMaxProbedInstances = 16;
constexpr unsigned kBadRequest = 400;
constexpr unsigned kGatewayTimeout = 504;
/// The responses of access rules and rate limits, which the instances do not apply.
constexpr std::array kAccessStatuses{401U, 403U, 429U};

/// The route that a request matches.
struct RouteMatch {
  bool by_host = false;  // otherwise by service port
  bool tls = false;      // the port expects TLS
  api::RouteLookup route;
  std::string replaced_app;  // has no usable instance, so its canary receives all requests
  std::optional<std::uint64_t> canary_percent;
};

/// Adds HAProxy's choice between an app and its canary to the daemon's lookup.
RouteMatch match_route(const api::Edge& ingress, const Url& url) {
  RouteMatch match;
  match.tls = ingress.haproxy.https_port == url.port.number();
  match.by_host = match.tls || ingress.haproxy.http_port == url.port.number();
  api::RouteLookup& route = match.route = *ingress.lookup;
  const api::EdgeApp* const main = find_app(ingress, {route.app, route.port});
  const api::EdgeApp* const canary = find_app(ingress, {route.canary_app, route.canary_port});
  if (main == nullptr || canary == nullptr || count_serving(*canary) == 0) return match;
  if (canary->standby && !main->standby) return match;
  if (count_serving(*main) > 0 && canary->standby == main->standby) {
    match.canary_percent = canary->canary_percent;
  } else {
    match.replaced_app = std::exchange(route.app, route.canary_app);
    route.port = route.canary_port;
  }
  return match;
}

std::string explain_ambiguous_path(const Url& url) {
  return "the ingress rejects the path " + url.path +
         " with HTTP 400, because an app could read it as the path of another route; remove `.` "
         "and "
         "`..` segments, repeated slashes, backslashes and needless escapes, and write a percent "
         "sign as %25";
}

/// Returns a configured host that resembles `host`, or an empty string.
std::string similar_host(const std::string& host, const std::vector<std::string>& hosts) {
  if (const auto similar = nearest(host, hosts)) return *similar;
  const auto related = std::ranges::find_if(hosts, [&host](const std::string& other) {
    return other.ends_with('.' + host) || host.ends_with('.' + other);
  });
  return related == hosts.end() ? std::string{} : *related;
}

/// Returns the most specific of the host patterns that matches the name, or an empty string.
std::string matched_host(const api::Strings& patterns, std::string name) {
  if (name.ends_with('.')) name.pop_back();
  for (const std::string& candidate : edge::matching_hosts(name)) {
    if (std::ranges::count(patterns, candidate) > 0) return candidate;
  }
  return {};
}

/// Returns `*.example.org` for `www.example.org`.
std::string wildcard_for(const std::string& host) {
  const std::size_t dot = host.find('.');
  return dot == std::string::npos ? std::string{} : '*' + host.substr(dot);
}

/// Returns an empty string unless the ingress has a related route or label.
std::string explain_missing_route(const api::Edge& ingress, const Url& url, bool by_host) {
  if (!by_host) return {};
  const std::string no_route = "no route matches " + url.host + url.path;
  std::vector<std::string> label_errors;  // that disabled a port with the requested host
  for (const api::EdgeProblem& problem : ingress.problems) {
    if (matched_host(*problem.hosts, url.host).empty()) continue;
    label_errors.push_back(printable(problem.app + ": " + problem.label + ' ' + problem.what));
  }
  if (!label_errors.empty()) return no_route + ": " + join(label_errors, "; ");
  if (const api::RouteLookup& route = *ingress.lookup; !route.reserved_domain.empty()) {
    return no_route + ": edge.domains reserves " + route.reserved_domain + " for the group " +
           route.reserved_for +
           ", so routes for any host and wildcards outside that domain do not apply; add the route "
           "to an app in that group";
  }
  std::vector<std::string> hosts;
  std::vector<std::string> routes;
  for (const api::EdgeApp& app : ingress.apps) {
    for (const std::string& host : app.hosts) {
      hosts.push_back(host);
      if (host != url.host && host != wildcard_for(url.host)) continue;
      for (const std::string& route : app.routes) {
        if (route.starts_with(host)) routes.push_back(route);
      }
    }
  }
  if (!routes.empty()) return no_route + "; routes for this host: " + join(routes);
  const std::string similar = similar_host(url.host, hosts);
  if (similar.empty()) return {};
  return "no route matches host " + url.host + "; did you mean " + similar + "?";
}

/// Describes the matching rule and its labels: "www.example.org/api (HAPROXY_0_VHOST)".
std::string describe_rule(const api::EdgeApp& app, const Url& url, bool by_host) {
  if (!by_host) return "port " + std::to_string(url.port.number()) + " (service port)";
  const std::string host = matched_host(app.hosts, url.host);
  std::string path;
  const auto match_longest = [&path](const api::Strings& prefixes, const std::string& requested) {
    for (const std::string& prefix : prefixes) {
      if (requested.starts_with(prefix) && prefix.size() > path.size()) path = prefix;
    }
  };
  match_longest(app.paths, url.path);
  match_longest(app.any_case_paths, ascii_lower(url.path));
  const std::string label = "HAPROXY_" + std::to_string(app.port);
  if (host == edge::kAnyHost && !path.empty()) return path + " on any host (" + label + "_PATH)";
  return host + path + " (" + label + "_VHOST" + (path.empty() ? "" : ", " + label + "_PATH") + ")";
}

/// Returns the URL as the app receives it, after HTTP_BACKEND_PROXYPASS_PATH.
Url rewrite_for_app(const api::EdgeApp& app, Url url) {
  const std::string prefix = ascii_lower(app.cut_path);
  if (prefix.empty()) return url;
  if (app.hosts.size() == 1 && !app.hosts.front().starts_with('*')) url.host = app.hosts.front();
  if (ascii_lower(url.target).starts_with(prefix)) {
    url.target.erase(0, prefix.size());
    if (!url.target.starts_with('/')) url.target.insert(0, 1, '/');
  }
  return url;
}

/// Returns false if the instances expect TLS, HTTP/2 or the PROXY protocol.
bool accepts_plain_http(const api::EdgeApp& app) {
  return app.mode == "http" && std::ranges::none_of(app.server_options, [](const auto& option) {
           return option == "ssl" || option.starts_with("proto ") ||
                  option.starts_with("send-proxy");
         });
}

/// Sends the request to each instance if possible, and otherwise only connects.
std::vector<HttpProbe> probe_instances(const api::EdgeApp& app,
                                       const std::vector<Endpoint>& instances, const Url& url) {
  if (accepts_plain_http(app)) {
    return probe_http(instances, rewrite_for_app(app, url), kResponseTimeout);
  }
  std::vector<HttpProbe> probes;
  for (const Probe& probe : connect_to(instances, kResponseTimeout)) {
    probes.push_back({.error = probe.error, .milliseconds = probe.milliseconds});
  }
  return probes;
}

/// Checks each step of a request that has a route.
class UrlTracer {
 public:
  UrlTracer(const Target& target, const api::Edge& ingress, const api::EdgeApp& app, const Url& url,
            const RouteMatch& match)
      : target_{target},
        ingress_{ingress},
        app_{app},
        url_{url},
        match_{match},
        report_{target.json} {}

  int run() {
    check_node(target_, Traffic::ingress, report_);
    report_.skip("the public DNS record, and any load balancer in front of this node");
    const api::HaproxyStatus& haproxy = ingress_.haproxy;
    const std::string state = haproxy.answers ? haproxy.version + " is running" : "not responding";
    report_.check(haproxy.answers && haproxy.last_error.empty(), "haproxy",
                  with_error(state, haproxy.last_error));
    if (match_.route.ambiguous_path) {
      report_.add(Verdict::bad, "rule", explain_ambiguous_path(url_));
      return report_.finish();
    }
    check_rule();
    check_scheme();
    check_instances();
    return report_.finish();
  }

 private:
  void check_rule() {
    const api::RouteLookup& route = match_.route;
    report_.add(Verdict::good, "rule",
                describe_rule(app_, url_, match_.by_host) + " routes to " + app_.app);
    if (match_.canary_percent) {
      report_.add(Verdict::good, "rule",
                  std::to_string(*match_.canary_percent) + "% of the requests go to the canary " +
                      route.canary_app);
    }
    if (!match_.replaced_app.empty()) {
      report_.add(Verdict::unknown, "rule",
                  match_.replaced_app + " would take precedence but has no healthy instance");
    }
    for (const api::EdgeApp& other : ingress_.apps) {
      if (other.status.is_ok()) continue;
      const api::ShadowedRoute* const lost = find_lost_route(other);
      if (lost != nullptr && lost->role == "displaced") {
        report_.add(Verdict::warning, "rule",
                    other.app + " owns this route, but has no usable instance");
      }
      if (lost == nullptr || other.status.reason != "route_shadowed") continue;
      report_.add_diagnosis("conflict", other.app, other.status);
      if (!app_.standby) continue;
      report_.add(Verdict::unknown, "conflict",
                  other.app +
                      " takes over only an identical route, and only if its access rules are as "
                      "strict as those of " +
                      app_.app);
    }
    if (!route.password_app.empty()) {
      report_.add(Verdict::good, "rule", "requires the password of " + route.password_app);
    }
    for (const api::EdgeProblem& problem : ingress_.problems) {
      if (problem.app != app_.app) continue;
      report_.add(Verdict::bad, "label", problem.label + ' ' + problem.what);
    }
  }

  /// Returns null unless `other` has lost the route of the traced request to the app.
  const api::ShadowedRoute* find_lost_route(const api::EdgeApp& other) const {
    const std::string rule = describe_rule(app_, url_, match_.by_host);
    const std::string route =
        match_.by_host ? rule.substr(0, rule.find(' ')) : ':' + std::to_string(url_.port.number());
    const auto found = std::ranges::find_if(ingress_.shadowed, [&](const api::ShadowedRoute& lost) {
      return lost.app == other.app && lost.port == other.port && lost.goes_to == app_.app &&
             trim(lost.what, "/") == trim(route, "/");
    });
    return found == ingress_.shadowed.end() ? nullptr : &*found;
  }

  /// Returns the address at which this command can reach HAProxy.
  Endpoint listener(Port port) const {
    for (const std::string& text : ingress_.haproxy.addresses) {
      const auto address = IpAddress::parse(text);
      if (address && !address->is_unspecified()) return {*address, port};
    }
    return {target_.daemon.address, port};
  }

  /// Returns the address for the traced request. BIND_ADDR overrides that of a service port.
  Endpoint request_listener() const {
    const auto bound = match_.by_host ? std::nullopt : IpAddress::parse(app_.bind_address);
    return bound && !bound->is_unspecified() ? Endpoint{*bound, url_.port} : listener(url_.port);
  }

  /// Checks the scheme, redirects, certificate and response.
  void check_scheme() {
    const api::RouteLookup& route = match_.route;
    const bool tls =
        match_.by_host ? match_.tls : !app_.certificate.empty() || app_.tls_passthrough;
    if (url_.https != tls) {
      return report_.add(Verdict::bad, "tls",
                         "port " + std::to_string(url_.port.number()) +
                             (tls ? " accepts only HTTPS" : " accepts only plain HTTP"));
    }
    const bool redirected = route.redirect_to_https && !tls;
    if (redirected) {
      report_.add(Verdict::good, "redirect",
                  "clients are redirected to https://" + url_.host + url_.target);
    }
    if (url_.path == "/" && !route.root_redirect.empty()) {
      report_.add(Verdict::good, "redirect", "/ redirects to " + route.root_redirect);
    }
    if (app_.tls_passthrough && match_.by_host) {
      report_.add(Verdict::good, "tls", "passed through; the app presents its own certificate");
    }
    if (!ingress_.haproxy.answers || app_.mode != "http") return;
    const HttpProbe probe = tls ? probe_https(request_listener(), url_, kResponseTimeout)
                                : probe_http({request_listener()}, url_, kResponseTimeout).front();
    if (redirected) {
      Url secure = url_;
      secure.https = true;
      secure.port = Port::from(ingress_.haproxy.https_port).value_or(url_.port);
      check_certificate(probe_https(listener(secure.port), secure, kResponseTimeout));
    } else if (tls) {
      check_certificate(probe);
    }
    check_response(probe);
  }

  void check_certificate(const HttpProbe& probe) {
    const auto fail = [this](const std::string& cause) {
      report_.add(Verdict::bad, "tls",
                  "no valid certificate for " + url_.host + ": " + cause +
                      "; add a certificate to /etc/muster/certs");
    };
    const PeerCertificate& certificate = probe.certificate;
    const bool is_placeholder = !certificate.expiry_date.empty() && certificate.hosts.empty();
    if (match_.route.redirect_to_https && (is_placeholder || probe.is_refused)) {
      return report_.add(
          Verdict::bad, "tls",
          app_.app +
              " redirects to HTTPS, but the ingress has no certificate; "
              "add one to /etc/muster/certs. If a load balancer in front terminates TLS, "
              "the redirect loops: remove the label HAPROXY_" +
              std::to_string(app_.port) + "_REDIRECT_TO_HTTPS");
    }
    if (certificate.expiry_date.empty()) {
      return fail("the TLS handshake failed (" + probe.error + ")");
    }
    if (is_placeholder) return fail("clients receive a placeholder and will reject it");
    std::string name = certificate_file(ingress_, certificate.hosts, certificate.expiry_date);
    if (name.empty()) {
      name = "a certificate for " + join(certificate.hosts) +
             " (not among the files that `muster edge` lists)";
    }
    if (!certificate.valid) return fail("clients receive " + name + " and will reject it");
    report_.add(Verdict::good, "tls",
                "serves " + name + ", which expires on " + certificate.expiry_date);
    if (certificate.verify_error.empty()) return;
    report_.add(Verdict::warning, "tls",
                "its chain does not verify against this host's authorities (" +
                    certificate.verify_error +
                    "), so only clients that trust its issuer accept it");
  }

  /// Reports HAProxy's actual response, which includes the effect of custom configuration.
  void check_response(const HttpProbe& probe) {
    ingress_status_ = probe.error.empty() ? probe.reply.status : 0;
    const std::string& location = probe.reply.location;
    report_.check(succeeded(probe), "answer",
                  probe.error.empty()
                      ? "HAProxy returned HTTP " + std::to_string(probe.reply.status) +
                            (location.empty() ? "" : " with a redirect to " + location) + ", " +
                            format_latency(probe.milliseconds)
                      : "no response from HAProxy: " + probe.error);
    if (ingress_.haproxy.own_lines.empty()) return;
    report_.add(Verdict::unknown, "edge.d",
                "custom HAProxy configuration in " + join(ingress_.haproxy.own_lines) +
                    " precedes this rule and may change the routing; see the `answer` step");
  }

  void check_instances() {
    const std::size_t total = app_.instances.size();
    report_.add_diagnosis("app", app_.app, app_.status,
                          describe_usable(app_.usable, total, "instance"));
    std::vector<Endpoint> endpoints;
    std::vector<std::string> states;
    for (const api::EdgeInstance& instance : app_.instances) {
      const auto endpoint = Endpoint::parse(instance.endpoint);
      if (!endpoint || endpoints.size() == kMaxProbedInstances) continue;
      endpoints.push_back(*endpoint);
      states.push_back(instance.state == "in" ? instance.state : reason_words(instance.reason));
    }
    const std::vector<HttpProbe> probes = probe_instances(app_, endpoints, url_);
    for (std::size_t i = 0; i < probes.size(); ++i) {
      const std::string name = to_string(endpoints[i]);
      const std::string result = describe_result(probes[i]);
      if (states[i] == "in") {
        report_.check(succeeded(probes[i]), "instance", name + result);
      } else {
        report_.add(Verdict::unknown, "instance", name + " (" + states[i] + ")" + result);
      }
    }
    for (std::size_t i = 0; i < probes.size(); ++i) {
      if (probes[i].error.empty()) continue;
      if (advise_on_firewall(endpoints[i], {endpoints[i]}, report_)) break;
    }
    if (!probes.empty()) check_for_tls(endpoints.front(), probes.front());
    if (!probes.empty() && std::ranges::all_of(probes, succeeded)) compare_responses(probes);
    if (total > probes.size()) {
      report_.add(Verdict::unknown, "instance",
                  std::to_string(total - probes.size()) + " more not tested");
    }
  }

  /// Reports an error that clients get from HAProxy, but not from any instance.
  void compare_responses(const std::vector<HttpProbe>& instances) {
    if (ingress_status_ == kGatewayTimeout) return report_timeout();
    if (ingress_status_ / 100 != 4 || std::ranges::count(kAccessStatuses, ingress_status_) > 0)
      return;
    const auto is_success = [](const HttpProbe& probe) { return probe.reply.status / 100 == 2; };
    if (!std::ranges::all_of(instances, is_success)) return;
    report_.add(Verdict::bad, "answer",
                "HAProxy returns HTTP " + std::to_string(ingress_status_) +
                    ", but every instance accepts the request; check the rules in edge.d and in "
                    "the app's labels that rewrite or reject requests");
  }

  void report_timeout() {
    report_.add(Verdict::bad, "timeout",
                "the instances respond later than HAProxy's `timeout server` allows; raise it in "
                "the label HAPROXY_" +
                    std::to_string(app_.port) +
                    "_BACKEND_HTTP_OPTIONS or in "
                    "edge.d/defaults.cfg, where a number without a unit means milliseconds");
  }

  /// A TLS server closes a plain HTTP connection, or responds with status 400.
  void check_for_tls(const Endpoint& instance, const HttpProbe& plain) {
    if (!accepts_plain_http(app_) || (plain.error.empty() && plain.reply.status != kBadRequest)) {
      return;
    }
    if (probe_https(instance, url_, kConnectLimit).certificate.expiry_date.empty()) return;
    report_.add(
        Verdict::bad, "protocol",
        "the instances expect TLS, but the ingress sends plain HTTP; set the label HAPROXY_" +
            std::to_string(app_.port) + "_BACKEND_PROTOCOL to https");
  }

  const Target& target_;
  const api::Edge& ingress_;
  const api::EdgeApp& app_;
  const Url& url_;
  const RouteMatch& match_;
  TraceReport report_;
  unsigned ingress_status_ = 0;  // of HAProxy's response
};

}  // namespace

Result<int, std::string> trace_route(const Target& target, const Url& url) {
  const auto response =
      ask_daemon(target, "/v1/edge?port=" + std::to_string(url.port.number()) +
                             "&host=" + escaped(url.host) + "&path=" + escaped(url.path));
  if (!response && response.error().status == kHttpNotFound) return describe_other_edges(target);
  if (!response) return complain(target, response.error());
  const auto ingress = api::from_json<api::Edge>(*response);
  const RouteMatch match = match_route(ingress, url);
  const api::EdgeApp* const app = find_app(ingress, {match.route.app, match.route.port});
  if (app != nullptr) return UrlTracer{target, ingress, *app, url, match}.run();
  const std::string not_ready = not_known_yet(target);
  if (!not_ready.empty()) return complain(not_ready);
  const api::App owner = fetch_host_owner(target, url.host);
  if (match.by_host && !owner.status.is_ok() && owner.routes.empty()) {
    return complain("no route matches host " + url.host + " of " + owner.app + ": " +
                    describe_cause(owner.status) + ". " + owner.status.next_step);
  }
  const std::string missing = explain_missing_route(ingress, url, match.by_host);
  if (!missing.empty()) return complain(missing);
  return (match.by_host
              ? "no route matches host " + url.host
              : "no app uses port " + std::to_string(url.port.number()) + " on this edge node") +
         "; run `muster edge` to list the routes";
}

api::App fetch_host_owner(const Target& target, const std::string& host) {
  return fetch_or_empty<api::App>(target, "/v1/diagnosis/app?probe=true&host=" + escaped(host));
}

}  // namespace muster::cli
