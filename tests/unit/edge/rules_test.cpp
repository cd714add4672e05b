#include "edge/core/rules.hpp"

#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "tests/support/golden.hpp"
#include "tests/unit/edge/samples.hpp"

namespace muster::edge {
namespace {

using namespace edge::testing;

/// Formats the differences from a port without labels.
std::string shown(const PortRules& port) {
  std::string out = port.mode == Mode::http ? "http" : "tcp";
  if (port.port) out += " :" + std::to_string(port.port->number());
  for (const std::string& host : port.hosts) out += ' ' + host;
  for (const PathPrefix& path : port.paths) out += (path.any_case ? " -i " : " ") + path.text;
  if (port.weight != 0) out += " weight=" + std::to_string(port.weight);
  if (port.balance == Balance::least_connections) out += " leastconn";
  if (port.sticky) out += " sticky";
  if (port.redirect_to_https) out += " https";
  if (port.hsts) out += " hsts";
  if (!port.root_redirect.empty()) out += " root=" + port.root_redirect;
  const DedicatedSection& own = port.dedicated;
  if (own.auth) out += " auth=" + own.auth->realm + '/' + own.auth->user;
  for (const Prefix& network : own.allowed) out += " from=" + network.to_string();
  if (!own.strip_path.empty()) out += " cut=" + own.strip_path;
  if (!own.location_path.empty()) out += " location=" + own.location_path;
  if (!own.balance.empty()) out += " balance=" + own.balance;
  if (own.bind_address) out += " at=" + own.bind_address->to_string();
  if (!own.certificate.empty()) out += " crt=" + own.certificate;
  for (const std::string& option : own.bind_options) out += " bind=" + option;
  for (const std::string& line : own.settings) out += " [" + line + ']';
  return out;
}

std::string shown(const AppRules& rules) {
  std::string out;
  for (const PortRules& port : rules.ports) out += (out.empty() ? "" : " | ") + shown(port);
  return out.empty() ? "none" : out;
}

const std::string kGood = "$6$abc$" + std::string(86, 'x');

TEST_CASE("edge rules: valid labels") {
  struct Row {
    Labels labels;
    std::string expected;
  };
  const std::vector<Row> rows{
      {{}, "tcp :10000"},
      {{{"HAPROXY_0_VHOST", "WWW.Example.org, b.org.\n*.c.org www.example.org"}},
       "http :10000 www.example.org b.org *.c.org"},
      {{{"HAPROXY_0_VHOST", ""}, {"HAPROXY_0_MODE", ""}, {"HAPROXY_0_PORT", " "}}, "tcp :10000"},
      {{{"HAPROXY_0_VHOST", "a.org"}, {"HAPROXY_0_PATH", "/a /b%20c"}},
       "http :10000 a.org /a /b%20c weight=1"},
      {{{"HAPROXY_0_VHOST", "a.org"},
        {"HAPROXY_0_PATH", "-i -- /A"},
        {"HAPROXY_0_BACKEND_WEIGHT", "0"}},
       "http :10000 a.org -i /a weight=1"},
      {{{"HAPROXY_0_BACKEND_WEIGHT", "+7"}}, "tcp :10000 weight=7"},
      {{{"HAPROXY_0_BACKEND_WEIGHT", "-1"}, {"HAPROXY_0_PORT", "80"}}, "tcp :80 weight=-1"},
      {{{"HAPROXY_0_MODE", "HTTP"}, {"HAPROXY_0_STICKY", "Yes"}, {"HAPROXY_0_USE_HSTS", "t"}},
       "http :10000 sticky hsts"},
      {{{"HAPROXY_0_VHOST", "a.org"},
        {"HAPROXY_0_REDIRECT_TO_HTTPS", "true"},
        {"HAPROXY_0_HTTP_BACKEND_REDIR", "/go"}},
       "http :10000 a.org https root=/go"},
      {{{"HAPROXY_0_ENABLED", "false"}}, "none"},
      {{{"HAPROXY_0_GROUP", "internal"}}, "none"},
      {{{"HAPROXY_GROUP", "internal , External"}}, "tcp :10000"},
      {{{"HAPROXY_GROUP", "internal"}, {"HAPROXY_0_GROUP", "external"}}, "tcp :10000"},
      {{{"HAPROXY_0_BALANCE", "leastconn"}}, "tcp :10000 leastconn"},
      {{{"HAPROXY_0_BALANCE", "least_connections"}}, "tcp :10000 leastconn"},
      {{{"HAPROXY_0_BALANCE", "Source"}}, "tcp :10000 balance=source"},
      {{{"HAPROXY_0_VHOST", "a.org"}, {"HAPROXY_0_AUTH", "Our realm:bob:" + kGood}},
       "http :10000 a.org auth=Our realm/bob"},
      {{{"HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL", "10.1.2.3/8 fd00::1, 192.168.0.0/255.255.0.0"}},
       "tcp :10000 from=10.0.0.0/8 from=fd00::1/128 from=192.168.0.0/16"},
      {{{"HAPROXY_0_MODE", "http"},
        {"HAPROXY_0_HTTP_BACKEND_PROXYPASS_PATH", "/a"},
        {"HAPROXY_0_HTTP_BACKEND_REVPROXY_PATH", "/b/"}},
       "http :10000 cut=/a location=/b"},
      {{{"HAPROXY_0_SSL_CERT", "/etc/ssl/web.pem"},
        {"HAPROXY_0_BIND_ADDR", "10.0.0.1"},
        {"HAPROXY_0_BIND_OPTIONS", "accept-proxy alpn h2,http/1.1"}},
       "tcp :10000 at=10.0.0.1 crt=web.pem bind=accept-proxy bind=alpn h2,http/1.1"},
      {{{"HAPROXY_0_BACKEND_HEALTHCHECK_PORT_INDEX", "1"}, {"HAPROXY_APP_ID", "web"}},
       "tcp :10000"},
  };
  for (const Row& row : rows) {
    CAPTURE(row.expected);
    const AppRules rules = rules_of("/app", row.labels);
    CHECK(shown(rules) == row.expected);
    CHECK(problems(rules) == "");
  }
}

TEST_CASE("edge rules: invalid labels are reported and fail safely") {
  struct Row {
    Labels labels;
    std::string expected;
    std::string problem;  // an identifier that the message must contain
  };
  const std::string port = "HAPROXY_0_";
  const std::vector<Row> rows{
      {{{port + "VHOST", "a.org b.org:http münchen.de"}}, "http :10000 a.org", "\"b.org:http\""},
      {{{port + "VHOST", "a.org}\n  http-request"}}, "http :10000 http-request", "\"a.org}\""},
      {{{port + "VHOST", "a.org"}, {port + "PATH", "/a b?c"}},
       "http :10000 a.org /a weight=1",
       "\"b?c\""},
      {{{port + "VHOST", "a.org"}, {port + "PATH", "api"}}, "none", "HAPROXY_0_PATH"},
      {{{port + "VHOST", "a.org"}, {port + "PATH", "/a;x"}}, "none", "\"/a;x\""},
      {{{port + "VHOST", "a.org"}, {port + "PATH", "-m reg ^/a"}}, "none", "\"-m\""},
      {{{port + "PATH", "/a"}, {port + "MODE", "tcp"}}, "tcp :10000 /a weight=1", "PATH"},
      {{{port + "MODE", "https"}}, "none", "\"https\""},
      {{{port + "MODE", "tcp"}, {port + "VHOST", "a.org"}}, "tcp :10000", "VHOST"},
      {{{port + "PORT", "99999"}}, "none", "65535"},
      {{{port + "BACKEND_WEIGHT", "l0"}}, "none", "\"l0\""},
      {{{port + "BALANCE", "fastest"}}, "none", "\"fastest\""},
      {{{port + "STICKY", "1"}}, "tcp :10000", "HAPROXY_0_STICKY"},
      {{{port + "BIND_ADDR", "eth0"}}, "none", "\"eth0\""},
      {{{port + "BIND_OPTIONS", "verify required ca-file /x.pem"}}, "none", "BIND_OPTIONS"},
      {{{port + "SSL_CERT", "a.pem crt b.pem"}}, "none", "SSL_CERT"},
      {{{port + "MODE", "http"}, {port + "HTTP_BACKEND_PROXYPASS_PATH", "/a' '/b"}},
       "none",
       "HAPROXY_0_HTTP_BACKEND_PROXYPASS_PATH"},
      {{{port + "VHST", "a.org"}}, "tcp :10000", "HAPROXY_0_VHST"},
      {{{port + "BACKEND_HEAD", "mode http"}}, "tcp :10000", "MODE"},
      {{{port + "BACKEND_HEAD", "errorfile 503 /x"}}, "tcp :10000", "`errorfile 503`"},
      {{{port + "BACKEND_HEAD", "rspadd X-Share:\\ 100%"}}, "tcp :10000", "X-Share"},
      {{{port + "MODE", "http"}, {port + "AUTH", "Bob's admin:u:" + kGood}}, "none", "quotes"},
      {{{port + "VHOST", "a.org,b.org,c.or…"}}, "http :10000 a.org b.org", "4000"},
      {{{port + "BACKEND_HEAD", "server a b:1"}}, "none", "/etc/muster/edge.d"},
      {{{port + "FRONTEND_HEAD", "bind :80 ssl"}}, "none", "BIND_OPTIONS"},
      {{{"HAPROXY_VHOST", "a.org"}}, "tcp :10000", "HAPROXY_VHOST"},
      {{{"HAPROXY_1_VHOST", "a.org"}}, "tcp :10000", "HAPROXY_1_VHOST"},
  };
  std::string messages;
  for (const Row& row : rows) {
    CAPTURE(row.problem);
    const AppRules rules = rules_of("/app", row.labels);
    CHECK(shown(rules) == row.expected);
    CHECK(problems(rules).contains(row.problem));
    messages += problems(rules);
  }
  muster::testing::check_golden("edge-label-errors", messages);
}

TEST_CASE("edge rules: an invalid access rule denies all clients") {
  const std::string cut = "10.0.0.0/8 1…";
  const std::vector<Labels> rows{
      {{"HAPROXY_0_AUTH", ""}},
      {{"HAPROXY_0_AUTH", "realm:bob"}},
      {{"HAPROXY_0_AUTH", "realm:bob:secret"}},  // a plaintext password would never match
      {{"HAPROXY_0_AUTH", "re:alm:bob:" + kGood}},
      {{"HAPROXY_0_AUTH", "realm:bob smith:" + kGood}},
      {{"HAPROXY_0_AUTH", "re'alm:bob:" + kGood}},
      {{"HAPROXY_0_AUTH", "re\nalm:bob:" + kGood}},
      {{"HAPROXY_0_AUTH", "realm:bob:" + kGood + "\n"}, {"HAPROXY_0_MODE", "tcp"}},
      {{"HAPROXY_0_AUTH", "realm:bob:$6$rounds=900000000$abc$" + std::string(86, 'x')}},
      {{"HAPROXY_0_AUTH", "realm:bob:$2y$10$" + std::string(53, 'x')}},
      {{"HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL", ""}},
      {{"HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL", "10.0.0.0/8 office.example.org"}},
      {{"HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL", "10.0.0.0/33"}},
      {{"HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL", "10.0.0.0/255.0.255.0"}},
      {{"HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL", "0.0.0.0/0\n  http-request allow"}},
      {{"HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL", cut}},
      {{"HAPROXY_0_BIND_OPTIONS", "accept-proxy veri…"}},
      {{"HAPROXY_0_BACKEND_HTTP_OPTIONS", "  http-request deny unless { src 10.0.0.0/8 }"}},
      {{"HAPROXY_0_BACKEND_HTTP_OPTIONS", "  option httplog\n  http-req…"}},
      {{"HAPROXY_0_HTTP_FRONTEND_ACL",
        "  use_backend {backend} if host_{cleanedUpHostname} { src 10.0.0.0/8 }"}},
      {{"HAPROXY_TOO_LONG", ""}},
  };
  REQUIRE(kGood.contains("xxx"));
  for (const Labels& row : rows) {
    Labels labels = row;
    labels.emplace("HAPROXY_0_VHOST", "a.org");
    CAPTURE(row.begin()->second);
    const AppRules rules = rules_of("/app", labels);
    CHECK(shown(rules) == "none");
    CHECK_FALSE(rules.problems.empty());
    CHECK(!problems(rules).contains("xxx"));  // no password in a log
  }
}

TEST_CASE("edge rules: ports are counted as the app declares them") {
  const std::vector<TaskPort> ports{task_port(53, "dns"), task_port(53, "dns", "udp"),
                                    task_port(80, "web"), task_port(90, "stats", "udp")};
  const auto counted = indexed_ports(ports);
  REQUIRE(counted.size() == 3);
  CHECK(counted[1]->number == port(80));
  const std::vector<TaskPort> turned{task_port(53, "dns", "udp"), task_port(53, "dns")};
  CHECK(indexed_ports(turned).front()->protocol == "tcp");

  const Labels labels{{"HAPROXY_1_VHOST", "a.org"}, {"HAPROXY_2_VHOST", "b.org"}};
  const AppRules rules = read_rules("/app", labels, {}, ports, {{"*"}});
  CHECK(shown(rules) == "tcp | http a.org");  // service ports are unknown without Marathon
  CHECK(problems(rules).contains("HAPROXY_2_"));

  const AppRules strict =
      read_rules("/app", {{"HAPROXY_1_ENABLED", "true"}}, {}, ports, {{"*"}, true});
  REQUIRE(strict.ports.size() == 1);
  CHECK(strict.ports.front().index == 1);
  const AppRules ungrouped = read_rules("/app", labels, {}, ports, {{"external"}});
  CHECK(ungrouped.ports.empty());
  CHECK(ungrouped.problems.at(0).label == "HAPROXY_GROUP");
}

TEST_CASE("edge rules: a deployment group names the app") {
  AppRules rules = rules_of("/web-blue", {{"HAPROXY_DEPLOYMENT_GROUP", "web"},
                                          {"HAPROXY_DEPLOYMENT_STARTED_AT", "2016-02-01T14:13:42"},
                                          {"HAPROXY_DEPLOYMENT_TARGET_INSTANCES", "20"}});
  CHECK(rules.name == "/web");
  CHECK((rules.deployment == Deployment{"2016-02-01T14:13:42", 1}));
  rules = rules_of("/web-blue", {{"HAPROXY_DEPLOYMENT_GROUP", "/web"},
                                 {"HAPROXY_DEPLOYMENT_NEW_INSTANCES", "2"},
                                 {"HAPROXY_DEPLOYMENT_TARGET_INSTANCES", "20"}});
  CHECK(rules.name == "/web");
  CHECK((rules.deployment == Deployment{"", 20, true, ""}));
  CHECK(rules_of("/web", {{"HAPROXY_DEPLOYMENT_GROUP", ""}}).name == "/web");
}

TEST_CASE("edge rules: a port that exceeds the host or path limit is not served") {
  const auto list = [](std::size_t count, const std::string& before, const std::string& after) {
    std::string out;
    for (std::size_t i = 0; i < count; ++i) out += before + std::to_string(i) + after + ' ';
    return out;
  };
  const auto read = [&](std::size_t hosts, std::size_t paths) {
    return rules_of("/app", {{"HAPROXY_0_VHOST", list(hosts, "h", ".org")},
                             {"HAPROXY_0_PATH", list(paths, "/p", "")}});
  };
  const AppRules most = read(64, kMaxPortRoutes / 64);
  CHECK(most.ports.size() == 1);
  CHECK(problems(most) == "");
  const AppRules more = read(64, kMaxPortRoutes / 64 + 1);
  CHECK(more.ports.empty());
  for (const char* identifier : {"HAPROXY_0_VHOST", "64", "65", "4096"}) {
    CHECK(problems(more).contains(identifier));
  }
}

}  // namespace
}  // namespace muster::edge
