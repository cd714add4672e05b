// Published marathon-lb recipes, and the labels that marathon-lb does not have.

#include <algorithm>
#include <set>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "edge/core/compare.hpp"
#include "edge/core/config_text.hpp"
#include "edge/core/host_patterns.hpp"
#include "edge/core/label_syntax.hpp"
#include "edge/core/sections.hpp"
#include "tests/unit/edge/samples.hpp"

namespace muster::edge {
namespace {

using namespace edge::testing;

AppRules app_with(const std::string& app, const Labels& port_labels) {
  Labels labels;
  for (const auto& [name, value] : port_labels) labels.emplace("HAPROXY_0_" + name, value);
  return rules_of(app, labels);
}

std::string joined(const std::vector<std::string>& parts) {
  std::string out;
  for (const std::string& part : parts) out += (out.empty() ? "" : " ") + part;
  return out;
}

TEST_CASE("edge recipes: server options apply in every published spelling") {
  struct Row {
    Labels labels;
    std::string options;
  };
  const std::string label = "BACKEND_SERVER_OPTIONS";
  const std::string server = "  server {serverName} {host_ipv4}:{port}";
  const std::vector<Row> rows{
      {{{label, server + "{cookieOptions} ssl verify none\n"}}, "ssl verify none"},
      {{{label, server + " {cookieOptions}ssl verify none"}}, "ssl verify none"},
      {{{label, server + "{cookieOptions}{healthCheckOptions}{otherOptions} send-proxy"}},
       "send-proxy"},
      {{{label, server + " id {serverId}{cookieOptions} send-proxy-v2{otherOptions}\r\n"}},
       "send-proxy-v2"},
      {{{label, server + " check-ssl ssl verify none inter 2s sni str(a.org)"}},
       "ssl sni str(a.org) verify none"},
      {{{label, server + " ssl"}}, "ssl ca-file @system-ca"},
      {{{"BACKEND_SERVER_TCP_HEALTHCHECK_OPTIONS",
         " ssl verify none check inter {healthCheckIntervalSeconds}s fall "
         "{healthCheckFalls}{healthCheckPortOptions}\n"}},
       "ssl verify none"},
      {{{"BACKEND_SERVER_HTTP_HEALTHCHECK_OPTIONS", "  check check-ssl verify none"}}, ""},
      {{{"BACKEND_HEAD", "backend {backend}\n  default-server maxconn 7"}}, "maxconn 7"},
      {{{"BACKEND_PROTOCOL", " gRPC "}}, "proto h2"},
      {{{"BACKEND_PROTOCOL", "h2"}}, "ssl alpn h2 proto h2 verify none ws h1"},
      {{{"BACKEND_PROTOCOL", "https"},
        {label, server + " verify required ca-file /etc/haproxy/ca.pem"}},
       "ssl ca-file /etc/haproxy/ca.pem verify required"},
  };
  for (const Row& row : rows) {
    CAPTURE(row.labels.rbegin()->second);
    const AppRules rules = app_with("/app", row.labels);
    CHECK(problems(rules) == "");
    REQUIRE(rules.ports.size() == 1);
    CHECK(joined(rules.ports[0].dedicated.server_options) == row.options);
  }
}

TEST_CASE("edge recipes: a label without effect is reported, and changes nothing") {
  const std::vector<Labels> rows{
      {{"STICKY", "true"}},
      {{"USE_HSTS", "true"}},
      {{"REDIRECT_TO_HTTPS", "true"}},
      {{"HTTP_BACKEND_REDIR", "/start"}},
      {{"HTTP_BACKEND_PROXYPASS_PATH", "/a"}},
      {{"CANARY_PERCENT", "10"}},
      {{"BACKEND_HSTS_OPTIONS", "rspadd Strict-Transport-Security:\\ max-age=1"}},
      {{"BACKEND_REDIRECT_HTTP_TO_HTTPS", "redirect scheme https code 301 if !{{ ssl_fc }}"}},
      {{"HTTP_FRONTEND_ACL_WITH_PATH", "use_backend {backend} if path_{backend}"}},
      {{"BACKEND_HTTP_OPTIONS", "http-request set-header X-A b"}},
      {{"BACKEND_HTTP_OPTIONS", ""}},
      {{"BACKEND_HEAD", "no option redispatch"}},
      {{"BACKEND_HEAD", "log 127.0.0.1 local0"}},
      {{"BACKEND_SERVER_OPTIONS", "server {serverName} {host_ipv4}:{port} slowstart 5s"}},
  };
  for (const Labels& labels : rows) {
    CAPTURE(labels.begin()->second);
    const AppRules rules = app_with("/app", labels);
    CHECK(rules.ports == app_with("/app", {}).ports);
    REQUIRE(rules.problems.size() == 1);
    CHECK(rules.problems[0].label == "HAPROXY_0_" + labels.begin()->first);
  }
  for (const char* label : {"HAPROXY_00_VHOST", "HAPROXY_DEPLOYMENT_STARTED_AT"}) {
    CHECK(rules_of("/app", {{label, "x"}}).problems.at(0).label == label);
  }
}

TEST_CASE("edge recipes: a request that cannot be honored safely disables the port") {
  const std::string server = "server {serverName} {host_ipv4}:{port} ssl ";
  const std::vector<Labels> rows{
      {{"BACKEND_SERVER_OPTIONS", server + "verify required ca-file /etc/haproxy/../shadow"}},
      {{"BACKEND_SERVER_OPTIONS", server + "verify none crt /etc/ssl/client.pem"}},
      {{"BACKEND_SERVER_OPTIONS", "server x 127.0.0.1:22"}},
      {{"BACKEND_HTTP_HEALTHCHECK_OPTIONS", "option httpchk\nhttp-request deny"}},
      {{"BACKEND_HEAD", "acl a src -f /etc/passwd\nredirect scheme https if a"}},
      {{"BACKEND_HEAD", "redirect scheme https if undefined"}},
      {{"FRONTEND_HEAD", "bind *:{servicePort} ssl crt /a.pem ca-file /ca.pem verify required"}},
      {{"FRONTEND_HEAD", "bind *:{servicePort}\nbind *:8443"}},
      {{"HTTP_FRONTEND_ACL", "acl host_{cleanedUpHostname} hdr_reg(host) ^(a|b)[0-9]+$"}},
      {{"BACKEND_PROTOCOL", "quic"}},
      {{"CANARY_PERCENT", "101"}},
      {{"CANARY_PERCENT", "0.5"}},
      {{"SSL_PASSTHROUGH", "true"}, {"PATH", "/a"}},
      {{"SSL_PASSTHROUGH", "true"}, {"CANARY_PERCENT", "5"}},
  };
  for (Labels labels : rows) {
    CAPTURE(labels.begin()->second);
    labels.emplace("VHOST", "a.org");
    const AppRules rules = app_with("/app", labels);
    CHECK(rules.ports.empty());
    REQUIRE_FALSE(rules.problems.empty());
    CHECK(joined(rules.problems.back().hosts) == "a.org");
  }
}

TEST_CASE("edge recipes: a template that omits its route is reported") {
  const std::string acl = "acl host_{cleanedUpHostname} hdr(host) -i {hostname}";
  for (const Labels& omission : std::vector<Labels>{{{"FRONTEND_BACKEND_GLUE", "option httplog"}},
                                                    {{"HTTP_FRONTEND_ACL", acl}}}) {
    Labels labels = omission;
    labels["VHOST"] = "a.org";
    const AppRules rules = app_with("/app", labels);
    REQUIRE(rules.problems.size() == 1);
    CHECK(rules.problems[0].label.ends_with(omission.begin()->first));
  }
}

TEST_CASE("edge recipes: templates and labels select the hosts") {
  struct Row {
    Labels labels;
    std::string hosts;
  };
  const std::string label = "HTTP_FRONTEND_ACL";
  const std::string acl =
      "use_backend {backend} if host_{cleanedUpHostname}\nacl host_{cleanedUpHostname} ";
  const std::vector<Row> rows{
      {{{"VHOST", "A.org:8080, b.org.:443, a.org"}}, "a.org b.org"},
      {{{"PATH", "/api"}}, "*"},
      {{{"VHOST", "a.org"}, {label, acl + "hdr_end(host) -i {hostname}"}},
       "a.org *.a.org **.a.org"},
      {{{"VHOST", "a.org"}, {label, acl + R"(hdr_reg(host) -i ^[^\.]+\.{hostname}$)"}},
       "a.org *.a.org"},
      {{{"VHOST", R"(^.*\.a\.org$)"}, {label, acl + "hdr_reg(host) -i {hostname}"}},
       "*.a.org **.a.org"},
      {{{"VHOST", "a.org"},
        {"HTTPS_FRONTEND_ACL", "use_backend {backend} if {{ ssl_fc_sni -m end .{hostname} }}"}},
       "a.org *.a.org **.a.org"},
      {{{"VHOST", "a.org"},
        {"PATH", "/.well-known/acme-challenge"},
        {label + "_WITH_PATH",
         "acl path_{backend} path_beg {path}\nuse_backend {backend} if path_{backend}"}},
       "a.org *"},
  };
  for (const Row& row : rows) {
    CAPTURE(row.labels.begin()->second);
    const AppRules rules = app_with("/app", row.labels);
    CHECK(problems(rules) == "");
    REQUIRE(rules.ports.size() == 1);
    CHECK(joined(rules.ports[0].hosts) == row.hosts);
  }
}

TEST_CASE("edge recipes: a suffix pattern matches a limited number of subdomain levels") {
  std::string name = "a.org";
  for (std::size_t level = 0; level < kMaxSubdomainDepth; ++level) name.insert(0, "x.");
  CHECK(std::ranges::count(matching_hosts(name), "**.a.org") == 1);
  CHECK(std::ranges::count(matching_hosts("x." + name), "**.a.org") == 0);
}

TEST_CASE("edge recipes: templates close or configure the service port") {
  for (const char* label : {"FRONTEND_HEAD", "FRONTEND_BACKEND_GLUE"}) {
    for (const char* value : {"", " \r\n", "# closed"}) {
      CHECK_FALSE(app_with("/app", {{label, value}, {"PORT", "8080"}}).ports.at(0).port);
    }
  }
  const AppRules rules =
      app_with("/app", {{"FRONTEND_HEAD",
                         "frontend {backend}\n  bind {bindAddr}:{servicePort}{bindOptions} ssl crt "
                         "/etc/ssl/a.pem no-sslv3\n  timeout client 1h"}});
  CHECK(problems(rules) == "");
  CHECK(dedicated_bind_lines(rules.ports.at(0), {IpAddress{IpAddress::V4{}}}, "/certs") ==
        "  bind 0.0.0.0:10000 ssl crt /certs/a.pem no-sslv3\n  timeout client 1h\n");
  const Labels charts{{"VHOST", "a.org"}, {"HTTP_BACKEND_REVPROXY_PATH", "/charts\\3"}};
  CHECK(app_with("/app", charts).ports.at(0).dedicated.location_path == "/charts");
}

TEST_CASE("edge recipes: Marathon's port count separates ports that have the same number") {
  const std::vector<TaskPort> ports{task_port(514), task_port(514, "", "udp"), task_port(9000),
                                    task_port(53, "", "udp"), task_port(53)};
  CHECK(indexed_ports(ports, 5).at(2) == &ports[2]);
  CHECK((indexed_ports(ports, 4) == std::vector{ports.data(), &ports[1], &ports[2], &ports[4]}));
  CHECK((indexed_ports(ports) == std::vector{ports.data(), &ports[2], &ports[4]}));
  const std::vector<TaskPort> mapped_twice{task_port(80), task_port(80), task_port(81)};
  CHECK(indexed_ports(mapped_twice, 3).size() == 3);
}

TEST_CASE("edge recipes: a canary shares only the route with the same host and paths") {
  Routes routes;
  routes.set(app_with("/a-canary", {{"VHOST", "a.org"}, {"CANARY_PERCENT", "10%"}}));
  CHECK(routes.find("a.org", "/")->to.app == "/a-canary");
  routes.set(app_with("/api", {{"VHOST", "a.org"}, {"PATH", "/api"}}));
  routes.set(app_with("/web", {{"VHOST", "a.org,b.org"}, {"AUTH", "Shop:joe:saHW9GdxihkGQ"}}));
  const Route& shared = *routes.find("a.org", "/");
  CHECK(shared.to.app == "/web");
  CHECK((shared.canary == Canary{{"/a-canary", 0}, 10}));
  CHECK_FALSE(routes.find("a.org", "/api")->canary);
  CHECK_FALSE(routes.find("b.org", "/")->canary);
  const auto is_host_route = [](const Shadowed& one) { return one.what.starts_with("a.org"); };
  CHECK(std::ranges::none_of(routes.shadowed(), is_host_route));
  routes.set(app_with("/second", {{"VHOST", "a.org"}, {"CANARY_PERCENT", "20"}}));
  CHECK(std::ranges::count_if(routes.shadowed(), is_host_route) == 1);
}

TEST_CASE("edge recipes: marathon-lb's suffix and path-only rules compare as equal") {
  const MarathonLbConfig old = parse_marathon_lb_config(
      "frontend marathon_https_in\n  bind *:443\n  acl path_api path_beg /api\n"
      "  use_backend web_10000 if { ssl_fc_sni -m end .a.org }\n  use_backend api_10000 if "
      "path_api\n",
      "");
  CHECK(old.unparsed_backends.empty());
  CHECK(old.routes.find("x.y.a.org", "/")->to.app == "web_10000");
  CHECK(old.routes.find("b.org", "/api")->to.app == "api_10000");
  CHECK(old.routes.find("end", "/") == nullptr);
}

TEST_CASE(
    "edge recipes: section names are unique and the algorithm is explicit, as HAProxy 3.3 needs") {
  MainSettings settings;
  settings.crt_list = "/crt-list";
  settings.app_ids = 9091;
  settings.ports = {10000, 10001};
  settings.additions.sections = "backend old\n";
  const AppRules tls = app_with("/app", {{"VHOST", "a.org"}, {"SSL_PASSTHROUGH", "true"}});
  const std::string text =
      main_config_text(settings, {}, section_text(tls.ports.at(0), "own").frontend);
  std::set<std::string_view> names;
  std::size_t defaults = 0;
  for (const std::string_view line : split(text, "\n")) {
    const auto words = split(line);
    if (words[0] == "defaults") ++defaults;
    if (line == "  balance roundrobin") --defaults;
    if (words[0] != "defaults" && words[0] != "frontend" && words[0] != "backend") continue;
    CAPTURE(line);
    CHECK(names.insert(words[1]).second);
  }
  CHECK(names.contains("muster_tls"));
  CHECK(defaults == 0);
}

}  // namespace
}  // namespace muster::edge
