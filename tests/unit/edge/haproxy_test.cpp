// Runs the generated configuration in a real HAProxy.

#include "tests/unit/edge/haproxy.hpp"

#include <algorithm>
#include <functional>
#include <string>

#include <doctest/doctest.h>

#include "edge/core/domains.hpp"
#include "edge/core/host_patterns.hpp"
#include "edge/core/lookup.hpp"
#include "edge/core/sections.hpp"
#include "tests/support/seeds.hpp"
#include "tests/support/skip.hpp"
#include "tests/support/test_certificates.hpp"
#include "tests/unit/edge/plain_rules.hpp"

namespace muster::edge {
namespace {

using namespace edge::testing;

bool skipped() {
  if (!has_haproxy()) muster::testing::skip("HAProxy is not installed");
  return !has_haproxy();
}

std::string name_of(const AppPort& port) {
  if (port.app.empty()) return std::string{kNoBackend};
  return port.app.substr(1) + '_' + std::to_string(port.index);
}

void put_maps(const Haproxy& haproxy, const Routes& routes) {
  std::string zones;
  for (const auto& [key, value] : routes.zones()) zones += key + ' ' + value + '\n';
  std::string paths;
  std::map<bool, std::string> hosts;
  for (auto entry = routes.paths().begin(); entry != routes.paths().end(); ++entry) {
    const auto& [key, route] = *entry;
    if (const auto host = single_route_host(routes.paths(), entry); !host.empty()) {
      hosts[route.to_https].append(host).append(" ").append(name_of(route.to)).append("\n");
    }
    const std::string guard = route.guard ? name_of(*route.guard) : std::string{};
    paths += key + ' ' + route_text(route, name_of(route.to), guard) + '\n';
  }
  haproxy.put(std::string{kZonesMap}, zones);
  haproxy.put(std::string{kPathsMap}, paths);
  haproxy.put(std::string{kHostsMap}, hosts[false]);
  haproxy.put(std::string{kTlsHostsMap}, hosts[true]);
}

std::string path_test(const PlainRule& rule) {
  if (rule.paths.empty()) return {};
  std::string test = std::string{" { path_beg"} + (rule.any_case ? " -i" : "");
  for (const std::string& path : rule.paths) test += ' ' + path;
  return test + " }";
}

/// Gives each path a separate rule, and puts longer paths first among rules of equal weight.
std::vector<PlainRule> longer_paths_first(const std::vector<PlainRule>& rules) {
  std::vector<PlainRule> out;
  for (const PlainRule& rule : rules) {
    if (rule.paths.empty()) out.push_back(rule);
    for (const std::string& path : rule.paths) out.emplace_back(rule).paths = {path};
  }
  std::ranges::stable_sort(out, std::greater{}, [](const PlainRule& rule) {
    return std::pair{rule.weight, rule.paths.empty() ? std::size_t{1} : rule.paths[0].size()};
  });
  return out;
}

/// Generates rules as marathon-lb does: one for each port that has hosts.
std::string old_rules(const std::vector<PlainRule>& rules) {
  std::string marks = "  acl matched var(txn.matched) -m found\n";
  std::string redirects;
  std::string routes;
  for (const bool wildcards : {false, true}) {
    for (const PlainRule& rule : rules) {
      std::string hosts;
      for (const std::string& host : rule.hosts) {
        if (host.starts_with('*') != wildcards) continue;
        hosts += wildcards ? " ^[^.]*" + host.substr(1) + '$' : ' ' + host;
      }
      if (hosts.empty()) continue;
      std::string when =
          " if { hdr" + std::string{wildcards ? "_reg" : ""} + "(host) -i" + hosts + " }";
      when += path_test(rule);
      marks += "  http-request set-var(txn.matched) bool(1)" + when + '\n';
      if (rule.to_https) redirects += "  http-request redirect scheme https code 301" + when + '\n';
      routes += "  use_backend " + name_of({rule.app, rule.index}) + when + '\n';
    }
  }
  // Paths without a host apply only to requests that no rule above matches.
  for (const PlainRule& rule : rules) {
    if (!rule.hosts.empty() || rule.paths.empty()) continue;
    const std::string when = " if !matched" + path_test(rule) + '\n';
    if (rule.to_https) redirects += "  http-request redirect scheme https code 301" + when;
    routes += "  use_backend " + name_of({rule.app, rule.index}) + when;
  }
  return marks + redirects + routes;
}

TEST_CASE("edge in HAProxy: maps send requests where marathon-lb's own rules do") {
  if (skipped()) return;
  muster::testing::for_each_seed(15, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Random random{seed};
    Routes routes;
    std::map<std::string, PlainApp> apps;
    std::string backends;
    for (int i = 0; i < 8; ++i) {
      const std::string id = "/app" + std::to_string(i);
      PlainApp app = random_app(id, random);
      for (PortRules& port : app.read.ports) {
        port.dedicated.auth.reset();
        backends += "backend " + name_of({id, port.index}) + "\n  mode http\n" +
                    "  http-request return status 200 hdr x-app " + name_of({id, port.index}) +
                    '\n';
      }
      routes.set(app.read);
      apps.emplace(id, std::move(app));
    }
    Haproxy haproxy;
    put_maps(haproxy, routes);
    haproxy.start(kPreamble + "frontend old\n  mode http\n  bind unix@" + haproxy.path() +
                  "/old\n" + old_rules(longer_paths_first(in_order(apps))) +
                  "frontend new\n  mode http\n  bind unix@" + haproxy.path() + "/new\n" +
                  route_lookup_lines(haproxy.path()) + route_dispatch_lines() + backends);
    for (int i = 0; i < 60; ++i) {
      const std::string request =
          "GET " + random.path() + " HTTP/1.1\r\nHost: " + random.host() + "\r\n";
      INFO(request);
      const std::string expected = haproxy.send_request("old", request);
      REQUIRE(expected.starts_with("HTTP/1.1 "));
      const std::string response = haproxy.send_request("new", request);
      // A path with repeated slashes is rejected if it could match another route.
      const bool ambiguous = request.contains("//");
      if (!ambiguous || !response.starts_with("HTTP/1.1 400")) REQUIRE(response == expected);
    }
  });
}

std::string unusual_path(Random& random) {
  static const std::vector<std::string> parts{"/",   "/a", "/A",  "/ab", "/b",  "/b",
                                              "//",  "/.", "/..", "%61", "%2f", "%2e",
                                              "%5c", "%",  ";x",  "\\",  ".",   "%25"};
  std::string path = random.chance(10) ? std::string{kAcmePath} : random.path();
  for (int count = random.below(4); count > 0; --count) {
    const std::string& part =
        parts[static_cast<std::size_t>(random.below(static_cast<int>(parts.size())))];
    path.insert(random.chance(50) ? 1 : path.size(), part);
  }
  return path;
}

TEST_CASE("edge in HAProxy: look_up() predicts the response to every request") {
  if (skipped()) return;
  muster::testing::for_each_seed(12, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Random random{seed};
    Routes routes;
    if (random.chance(40)) routes.set(domain_boundaries({{"www.a.org", "/shop"}}));
    std::vector<AppRules> apps{
        rules_of("/solo", {{"HAPROXY_0_VHOST", "solo.org"}}),
        rules_of("/escaped", {{"HAPROXY_0_VHOST", "a.org"}, {"HAPROXY_0_PATH", "/%61 /b//"}}),
        rules_of("/acme", {{"HAPROXY_0_PATH", std::string{kAcmePath}}})};
    for (int i = 0; i < 5; ++i) apps.push_back(random_app("/app" + std::to_string(i), random).read);
    std::string backends;
    for (AppRules& app : apps) {
      for (PortRules& port : app.ports) {
        port.dedicated.auth.reset();
        if (random.chance(30)) port.availability = Availability::none;
        const std::string name = name_of({app.name, port.index});
        backends += "backend " + name + "\n  mode http\n";
        backends += "  http-request return status 200 hdr x-app " + name + '\n';
      }
      routes.set(app);
    }
    const bool tls = random.chance(50);
    Haproxy haproxy;
    put_maps(haproxy, routes);
    haproxy.start(kPreamble + "frontend web\n  mode http\n  bind unix@" + haproxy.path() +
                  "/web\n" + route_lookup_lines(haproxy.path(), tls) + route_dispatch_lines() +
                  backends);
    for (int i = 0; i < 150; ++i) {
      const std::string host = random.chance(10) ? "solo.org" : random.host();
      const std::string path = i < 10 ? "/" : unusual_path(random);
      const std::string line = i < 5 ? "OPTIONS *" : i < 10 ? "GET http://" + host : "GET " + path;
      const auto [route, is_ambiguous, is_challenge] = look_up(routes.tables(), host, path, tls);
      std::string expected = "HTTP/1.1 503";
      if (is_ambiguous) {
        expected = "HTTP/1.1 400";
      } else if (route != nullptr && route->to_https && !tls && !is_challenge) {
        expected = "HTTP/1.1 301";
      } else if (route != nullptr && !route->to.app.empty()) {
        expected = "x-app: " + name_of(route->to);
      }
      const std::string response =
          haproxy.send_request("web", line + " HTTP/1.1\r\nHost: " + host + "\r\n");
      INFO(line, " for ", host, ": expected ", expected, ", got ", response);
      REQUIRE(response.contains(expected));
    }
  });
}

/// An app with these labels, in an HAProxy whose servers echo the request.
struct Served {
  explicit Served(Labels labels) {
    const AppRules rules = rules_of("/app", std::move(labels));
    REQUIRE(problems(rules) == "");
    REQUIRE(rules.ports.size() == 1);
    Routes routes;
    routes.set(rules);
    // A second app on the same host, with routing labels only.
    routes.set(rules_of("/other", {{"HAPROXY_0_VHOST", "a.org"}, {"HAPROXY_0_PATH", "/other"}}));
    put_maps(haproxy, routes);
    const PortRules& port = rules.ports.front();
    const SectionText text = section_text(port, "app_0");
    const std::string mode = port.mode == Mode::http ? "  mode http\n" : "  mode tcp\n";
    const std::string server = "  server s1 unix@" + haproxy.path() + "/server\n";
    haproxy.start(
        kPreamble + text.userlist + "frontend web\n  mode http\n  bind unix@" + haproxy.path() +
        "/web\n" + route_lookup_lines(haproxy.path()) + text.frontend + route_dispatch_lines() +
        "frontend port\n" + mode + "  bind unix@" + haproxy.path() +
        "/port\n  default_backend app_0\nbackend app_0\n" + mode + text.backend + server +
        "backend other_0\n  mode http\n" + server + "frontend server\n  mode http\n  bind unix@" +
        haproxy.path() +
        "/server\n  http-request return status 200 hdr Location %[req.hdr(x-go)] "
        "content-type text/plain lf-string '%[req.hdr(host)] %[path] %[req.hdr(x-set)]'\n");
  }
  std::string send_request(const std::string& path, const std::string& headers = {},
                           const std::string& socket = "web") const {
    return haproxy.send_request(socket, "GET " + path + " HTTP/1.1\r\nHost: a.org\r\n" + headers);
  }

  Haproxy haproxy;
};

bool has(const std::string& text, const std::string& part) {
  return text.contains(part);
}

TEST_CASE("edge in HAProxy: every frontend requires the password") {
  if (skipped()) return;
  const Served served{
      {{"HAPROXY_0_VHOST", "a.org"}, {"HAPROXY_0_AUTH", "Only for us:bob:saHW9GdxihkGQ"}}};
  const std::string good = "Authorization: Basic Ym9iOnNlY3JldA==\r\n";  // bob:secret
  for (const char* socket : {"web", "port"}) {
    CAPTURE(socket);
    CHECK(has(served.send_request("/x", {}, socket), "401 Unauthorized"));
    CHECK(has(served.send_request("/x", {}, socket), "realm=\"Only for us\""));
    CHECK(has(served.send_request("/x", "Authorization: Basic Ym9iOnB1YmxpYw==\r\n", socket),
              "401 "));
  }
  CHECK(has(served.send_request("/other"),
            "401 "));  // as in marathon-lb, the rule covers the whole host
  for (const std::string host : {"A.ORG", "a.org:80", "a.org/x", "a.org>", "a.org>/x>"}) {
    CAPTURE(host);
    const std::string response =
        served.haproxy.send_request("web", "GET /other HTTP/1.1\r\nHost: " + host + "\r\n");
    CAPTURE(response);
    // HAProxy 3.0 rejects a host with a slash before it applies any rule.
    CHECK((has(response, "401 ") || (has(host, "/") && has(response, "400 "))));
  }
  CHECK(has(served.send_request("/x", good), "a.org /x"));
  CHECK(has(served.send_request("/other", good), "a.org /other"));
}

TEST_CASE("edge in HAProxy: only allowed networks receive a response") {
  if (skipped()) return;
  const std::string proxy = "PROXY TCP4 10.1.2.3 10.0.0.1 1 80\r\n";
  for (const char* mode : {"http", "tcp"}) {
    CAPTURE(mode);
    std::string many = "192.168.0.0/16 10.1.0.0/255.255.0.0";
    for (int i = 0; i < 100; ++i) many += " 172.16." + std::to_string(i) + ".0/24";
    Labels labels{{"HAPROXY_0_MODE", mode}, {"HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL", many}};
    const AppRules rules = rules_of("/app", labels);
    REQUIRE(rules.ports.size() == 1);
    const std::string mode_line = std::string{"  mode "} + mode + '\n';
    Haproxy haproxy;
    haproxy.start(kPreamble + "frontend port\n" + mode_line + "  bind unix@" + haproxy.path() +
                  "/port accept-proxy\n  default_backend app\nbackend app\n" + mode_line +
                  section_text(rules.ports.front(), "app").backend + "  server s1 unix@" +
                  haproxy.path() + "/server\nfrontend server\n  mode http\n  bind unix@" +
                  haproxy.path() + "/server\n  http-request return status 200\n");
    const std::string request = "GET / HTTP/1.1\r\nHost: a.org\r\n";
    CHECK(has(haproxy.send_request("port", proxy + request), "200 OK"));
    const std::string refused =
        haproxy.send_request("port", "PROXY TCP4 10.2.2.3 10.0.0.1 1 80\r\n" + request);
    CHECK(has(refused, "403 ") == (rules.ports.front().mode == Mode::http));
    CHECK_FALSE(has(refused, "200 OK"));
  }
}

TEST_CASE("edge in HAProxy: paths are stripped, prefixed and redirected") {
  if (skipped()) return;
  const Served served{{{"HAPROXY_0_VHOST", "a.org"},
                       {"HAPROXY_0_HTTP_BACKEND_PROXYPASS_PATH", "/my.app"},
                       {"HAPROXY_0_HTTP_BACKEND_REVPROXY_PATH", "/my.app/"},
                       {"HAPROXY_0_HTTP_BACKEND_REDIR", "/my.app/start?x=%20"}}};
  CHECK(has(served.send_request("/my.app/a/b"), "a.org /a/b"));
  CHECK(has(served.send_request("/My.App"), "a.org / "));
  CHECK(has(served.send_request("/myXapp/a"), "a.org /myXapp/a"));
  CHECK(has(served.send_request("/"), "301 "));
  CHECK(has(served.send_request("/"), "location: /my.app/start?x=%20"));
  struct Row {
    std::string from;
    std::string to;
  };
  for (const Row& row : std::vector<Row>{{"/login", "/my.app/login"},
                                         {"http://a.org:8080/login", "/my.app/login"},
                                         {"/my.app/login", "/my.app/login"},
                                         {"/my.apple", "/my.app/my.apple"},
                                         {"http://b.org/login", "http://b.org/login"},
                                         {"//b.org/login", "//b.org/login"}}) {
    CAPTURE(row.from);
    CHECK(has(served.send_request("/x", "X-Go: " + row.from + "\r\n"),
              "location: " + row.to + "\r\n"));
  }
}

TEST_CASE("edge in HAProxy: all labels produce valid configuration") {
  if (skipped()) return;
  const std::vector<Labels> rows{
      {{"HAPROXY_0_BALANCE", "source"}},
      {{"HAPROXY_0_BALANCE", "static-rr"}},
      {{"HAPROXY_0_BALANCE", "first"}},
      {{"HAPROXY_0_BALANCE", "random(3)"}},
      {{"HAPROXY_0_BALANCE", "rdp-cookie(x)"}},
      {{"HAPROXY_0_BALANCE", "rdp-cookie"}},
      {{"HAPROXY_0_BALANCE", "uri whole len 12 depth 3"}, {"HAPROXY_0_MODE", "http"}},
      {{"HAPROXY_0_BALANCE", "uri path-only"}, {"HAPROXY_0_MODE", "http"}},
      {{"HAPROXY_0_BALANCE", "url_param user.id check_post"}, {"HAPROXY_0_MODE", "http"}},
      {{"HAPROXY_0_BALANCE", "hdr(X-User) use_domain_only"}, {"HAPROXY_0_MODE", "http"}},
      {{"HAPROXY_0_BIND_OPTIONS",
        "accept-proxy alpn h2,http/1.1 ciphers ECDHE+AESGCM:!aNULL no-sslv3 ssl-min-ver TLSv1.2 "
        "ciphersuites TLS_AES_128_GCM_SHA256 maxconn 50 backlog 10 defer-accept tfo v4v6 "
        "no-tls-tickets no-tlsv10 strict-sni prefer-client-ciphers"},
       {"HAPROXY_0_BIND_ADDR", "::1"},
       {"HAPROXY_0_SSL_CERT", "/etc/ssl/web.pem"}},
      {{"HAPROXY_0_BIND_OPTIONS", "force-tlsv12 ssl crt /x/web.pem v6only"},
       {"HAPROXY_0_BIND_ADDR", "::"}},
      {{"HAPROXY_0_BIND_OPTIONS",
        "force-tlsv13 no-tlsv11 no-tlsv12 no-tlsv13 ssl-max-ver TLSv1.3"}},
      {{"HAPROXY_0_MODE", "http"},
       {"HAPROXY_0_BACKEND_HTTP_OPTIONS",
        "  option forwardfor\r\n  no option http-keep-alive\n  compression algo gzip\n"
        "  compression type text/html text/plain application/json\n  timeout server 30m\n"
        "  http-request set-header X-One 'a b; \"c\" 100%%'\n  http-response del-header Server\n"
        "  rspadd Access-Control-Allow-Methods:\\ GET,\\ POST\n  option httpclose\n"
        "  option http-server-close\n  option http-no-delay\n  option http-pretend-keepalive\n"
        "  option prefer-last-server\n  option abortonclose\n"},
       {"HAPROXY_0_BACKEND_SERVER_OPTIONS",
        "  server {serverName} {host_ipv4}:{port} id {serverId}{cookieOptions} ssl verify none "
        "maxconn 10 send-proxy\n"}},
      {{"HAPROXY_0_BACKEND_HEAD",
        "backend {backend}\n  balance leastconn\n  mode {mode}\n  timeout server 30m\n"
        "  timeout client 30m\n  timeout tunnel 1h\n  timeout connect 10s\n  timeout queue 5s\n"
        "  timeout server-fin 5s\n  option srvtcpka\n"}},
      {{"HAPROXY_0_VHOST", "a.org"},
       {"HAPROXY_0_AUTH",
        "Über uns:bob@a.org:$6$rounds=10000$saltsalt$"
        "WowrPBpEDVlCoruBosYlrZycTCx3//TyDHYqEhX9DUHHt0XTztUqzQDDUuvUGRA8aUe9p55hcAxeGcu58sm3u."}},
  };
  const auto certificate = muster::testing::TestCertificate::make("a.org", nullptr, "DNS:a.org");
  for (const Labels& labels : rows) {
    INFO(labels.begin()->first, " ", labels.begin()->second);
    const AppRules rules = rules_of("/app", labels);
    CHECK(problems(rules) == "");
    REQUIRE(rules.ports.size() == 1);
    const PortRules& port = rules.ports.front();
    Haproxy haproxy;
    haproxy.put("web.pem", certificate.certificate_pem() + certificate.key_pem());
    const SectionText text = section_text(port, "app");
    const std::string binds = dedicated_bind_lines(
        port, {IpAddress{IpAddress::V4{}}, IpAddress{IpAddress::V6{}}}, haproxy.path());
    const std::string mode = port.mode == Mode::http ? "  mode http\n" : "  mode tcp\n";
    CHECK(haproxy.check(kPreamble + text.userlist + "frontend port\n" + mode +
                        (binds.empty() ? "  bind *:10000\n" : binds) +
                        (port.mode == Mode::http ? text.frontend : "") +
                        "  default_backend app\nbackend app\n" + mode + text.backend +
                        "  server s1 127.0.0.1:1 disabled\n") == "");
  }
}

}  // namespace
}  // namespace muster::edge
