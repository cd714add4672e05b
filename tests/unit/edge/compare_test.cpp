#include "edge/core/compare.hpp"

#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "tests/unit/edge/samples.hpp"

namespace muster::edge {
namespace {

using namespace edge::testing;

// The response of marathon-lb 1.15 to /_haproxy_getconfig, with four apps.
const std::string kConfig = R"(global
  maxconn 50000
listen stats
  bind 0.0.0.0:9090

userlist user_api_10002
  user bob password x

frontend marathon_http_in
  bind *:80
  mode http
  acl host_www_example_org_api hdr(host) -i www.example.org
  acl auth_www_example_org_api http_auth(user_api_10002)
  acl path_api_10002 path_beg -i /API /v2
  http-request auth realm "x" if host_www_example_org_api path_api_10002 !auth_www_example_org_api
  use_backend api_10002 if host_www_example_org_api path_api_10002
  acl host_www_example_org_web hdr(host) -i www.example.org
  acl host_www_example_org_web hdr(host) -i example.org
  redirect scheme https code 301 if !{ ssl_fc } host_www_example_org_web

frontend marathon_http_appid_in
  bind *:9091
  acl app__web hdr(x-marathon-app-id) -i /web
  use_backend web_10001 if app__web

frontend marathon_https_in
  bind *:443 ssl crt /etc/ssl/cert.pem
  acl path_api_10002 path_beg -i /API /v2
  acl auth_www_example_org_api http_auth(user_api_10002)
  http-request auth realm "x" if { ssl_fc_sni www.example.org } path_api_10002 !auth_www_example_org_api
  use_backend api_10002 if { ssl_fc_sni www.example.org } path_api_10002
  use_backend web_10001 if { ssl_fc_sni www.example.org }
  use_backend web_10001 if { ssl_fc_sni example.org }
  use_backend odd_10004 if { ssl_fc_sni -m end .odd.org } { src 10.0.0.0/8 }

frontend web_10001
  bind *:10001
  mode http
  use_backend web_10001
frontend db_5432
  bind 10.0.0.1:5432
  mode tcp
  use_backend db_5432

backend web_10001
  server a 10.0.0.1:31000
)";

Routes ours() {
  Routes routes;
  routes.set(rules_of("/web", {{"HAPROXY_0_VHOST", "www.example.org,example.org"},
                               {"HAPROXY_0_PORT", "10001"},
                               {"HAPROXY_0_REDIRECT_TO_HTTPS", "true"}}));
  routes.set(rules_of("/api", {{"HAPROXY_0_VHOST", "www.example.org"},
                               {"HAPROXY_0_PATH", "-i /API /v2"},
                               {"HAPROXY_0_PORT", "10002"}}));
  routes.set(rules_of("/db", {{"HAPROXY_0_PORT", "5432"}, {"HAPROXY_0_BIND_ADDR", "10.0.0.1"}}));
  return routes;
}

std::string shown(const std::vector<Difference>& differences) {
  std::string out;
  for (const auto& [place, there, here, marathon_lb_redirects, muster_redirects] : differences) {
    out += place + ": " + there + (marathon_lb_redirects ? " by https" : "") + " → " + here +
           (muster_redirects ? " by https" : "") + '\n';
  }
  return out;
}

TEST_CASE("edge compare: routes are read from marathon-lb's configuration") {
  const MarathonLbConfig old = parse_marathon_lb_config(kConfig, "");
  CHECK(old.unparsed_backends == std::vector<std::string>{"odd_10004"});
  CHECK(old.routes.find("www.example.org", "/api/x")->to.app == "api_10002");
  CHECK(old.routes.find("example.org", "/api/x")->to.app == "web_10001");
  // Service port 10002 is not bound there.
  CHECK(shown(compare(old, ours())) == ":10002:  → api_10002\n");
}

TEST_CASE("edge compare: each difference is reported once, with both apps") {
  Routes routes = ours();
  routes.erase("/db");
  routes.set(rules_of("/new", {{"HAPROXY_0_VHOST", "www.example.org"},
                               {"HAPROXY_0_PATH", "/v2/new"},
                               {"HAPROXY_0_BACKEND_WEIGHT", "5"},
                               {"HAPROXY_0_PORT", "10003"}}));
  CHECK(shown(compare(parse_marathon_lb_config(kConfig, ""), routes)) ==
        "www.example.org/v2/new: api_10002 by https → new_10003 by https\n"
        "10.0.0.1:5432: db_5432 → \n:10002:  → api_10002\n:10003:  → new_10003\n");
  CHECK(compare(parse_marathon_lb_config("", ""), Routes{}).empty());
}

TEST_CASE("edge compare: hosts may be listed in a map") {
  const MarathonLbConfig old = parse_marathon_lb_config(
      "frontend marathon_http_in\r\n  use_backend "
      "%[req.hdr(host),lower,regsub(:.*$,,),map(/x/domain2backend.map)]\r\n",
      "a.org web_10000\r\nb.org api_10001\r\n");
  CHECK(old.routes.find("a.org", "/")->to.app == "web_10000");
  CHECK(old.routes.find("b.org", "/")->to.app == "api_10001");
  // Service ports are unknown without Marathon.
  Routes routes;
  for (const char* app : {"/web", "/api"}) {
    const std::string host = app == std::string{"/web"} ? "a.org" : "b.org";
    routes.set(read_rules(app, {{"HAPROXY_0_VHOST", host}}, {}, {task_port(31000)}, {{"*"}}));
  }
  CHECK(shown(compare(old, routes)) == "");
}

}  // namespace
}  // namespace muster::edge
