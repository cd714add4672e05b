#include "edge/core/templates.hpp"

#include <string>
#include <vector>

#include <doctest/doctest.h>

namespace muster::edge {
namespace {

std::string shown(const Template& found) {
  std::string out;
  for (const auto& line : found.settings) out += line + '\n';
  if (!found.balance.empty()) out += "balance: " + found.balance + '\n';
  if (found.redirect_to_https) out += "https\n";
  for (const auto& option : found.server_options) out += "server: " + option + '\n';
  for (const auto& host : found.hosts) out += "host: " + host + '\n';
  for (const auto& line : found.ignored) out += "left out: " + line + '\n';
  for (const auto& line : found.restricting) out += "guards: " + line + '\n';
  for (const auto& name : found.invalid_headers) out += "invalid: " + name + '\n';
  return out;
}

struct Row {
  std::string text;
  std::string expected;
};

void check_templates(const std::vector<Row>& rows) {
  for (const Row& row : rows) {
    CAPTURE(row.text);
    Acls acls;
    collect_acls(row.text, acls);
    CHECK(shown(read_template(row.text, TemplateScope::backend, acls)) == row.expected);
  }
}

TEST_CASE("edge templates: an allowlist under another name is reported") {
  const auto ignored = [](const std::string& name) {
    return read_template("acl " + name + " src {network_allowed}", TemplateScope::backend, {})
        .ignored;
  };
  CHECK(ignored("network_allowed").empty());
  CHECK(ignored("network_blocked").size() == 1);
}

TEST_CASE("edge templates: known directives are translated") {
  const std::vector<Row> rows{
      // marathon-lb's defaults.
      {"\r\nbackend {backend}\r\n  balance {balance}\r\n  mode {mode}\r\n", ""},

      {"  acl host_{cleanedUpHostname} hdr(host) -i {hostname}\n  acl path_{backend} path_beg "
       "{path}\n"
       "  use_backend {backend} if host_{cleanedUpHostname} path_{backend}\n",
       "host: {hostname}\n"},
      {"  use_backend {backend} if {{ ssl_fc_sni {hostname} }}\n", "host: {hostname}\n"},
      {"  http-request auth realm \"{realm}\" if host_{cleanedUpHostname} "
       "!auth_{cleanedUpHostname}",
       ""},
      {"  option forwardfor\n  http-request set-header X-Forwarded-Port %[dst_port]\n"
       "  http-request add-header X-Forwarded-Proto https if { ssl_fc }\n",
       ""},
      {"  server {serverName} {host_ipv4}:{port} id {serverId}{cookieOptions}{healthCheckOptions}"
       "{otherOptions}\n",
       ""},
      {"  cookie mesosphere_server_id insert indirect nocache\n", ""},
      {"  # http-request deny\n", ""},
      // Common customizations.
      {"timeout server 30m\ntimeout client 30m\n", "timeout server 30m\n"},
      {"compression algo gzip\n", "compression algo gzip\n"},
      {"  option  httpchk GET {healthCheckPath} HTTP/1.1\\r\\nHost:\\ www\n", ""},
      {"  rspadd X-Frame-Options:\\ DENY", "http-response add-header X-Frame-Options 'DENY'\n"},
      {R"(  rspadd Content-Security-Policy:\ default-src\ \'self\')",
       "http-response add-header Content-Security-Policy 'default-src '\\''self'\\'''\n"},
      {R"(  rspadd X-A:\ a\;\ b)", "http-response add-header X-A 'a; b'\n"},
      {"  http-request set-header X-A %ci:%cp", "http-request set-header X-A '%ci:%cp'\n"},
      {"  balance source", "balance: source \n"},
      {"  acl host_{cleanedUpHostname} hdr_end(host) -i {hostname}\n"
       "  use_backend {backend} if host_{cleanedUpHostname}\n",
       "host: {hostname}\nhost: *.{hostname}\nhost: **.{hostname}\n"},
      {"  redirect scheme https code 301 if !{ ssl_fc } host_{cleanedUpHostname}", "https\n"},
      {"  server s {host_ipv4}:{port} ssl verify none", "server: ssl\nserver: verify none\n"},
      {"  http-response add-header X-A b if { ssl_fc }",
       "http-response add-header X-A 'b' if { ssl_fc }\n"},
      {"  http-request set-header X-Real-IP %[src]",
       "http-request set-header X-Real-IP '%[src]'\n"},
      {"acl plain hdr(X-Forwarded-Proto) -i http\nhttp-request redirect code 308 scheme https if "
       "plain",
       "acl template_plain hdr(X-Forwarded-Proto) -i http\nhttp-request redirect scheme https code "
       "308 if template_plain\n"},
  };
  check_templates(rows);
}

TEST_CASE("edge templates: other directives are reported, and may disable the port") {
  const std::vector<Row> rows{
      // Ignoring these directives admits no additional client.
      {"  errorfile 503 /x", "left out: errorfile 503\n"},
      {"  mode http", "left out: mode http\n"},
      {"  timeout server soon", "left out: timeout server\n"},
      {"  http-request set-header Authorization %[env(TOKEN)]", "invalid: Authorization\n"},
      {R"(  http-response set-header X-A "a\r\nX-B: b")", "invalid: X-A\n"},
      {R"(  http-response set-header X-A a\x0ab)", "invalid: X-A\n"},
      {R"(  rspadd Report-To:\ {{}})", "invalid: Report-To\n"},
      {R"(  rspadd X-A:\ b if { path /a })", "left out: rspadd\n"},
      {R"(  reqadd X-A:\ b if unknown)", "left out: reqadd\n"},
      {"  http-response add-header X-A b if { path /a }", "left out: http-response add-header\n"},
      {"  server {serverName} {host_ipv4}:{servicePort} {cookieOptions}", "guards: server\n"},
      // These directives may restrict access.
      {"  http-request deny if { path_beg /admin }", "guards: http-request deny\n"},
      {"  http-request auth realm x unless { http_auth(y) }", "guards: http-request auth\n"},
      {"  http-request set-src hdr(x-client)", "guards: http-request set-src\n"},
      {"  tcp-request connection reject", "guards: tcp-request connection\n"},
      {"  acl host_{cleanedUpHostname} src 10.0.0.0/8", "guards: acl\n"},
      {"  use_backend {backend} if office", "guards: use_backend\n"},
      {"  bind *:{servicePort} ssl crt /x verify required", "guards: bind\n"},
      {"  server api api.example.org:6443 ssl verify none", "guards: server api\n"},
      {"  redirect location /login unless logged_in", "guards: redirect location\n"},
      {"  something new", "guards: something new\n"},
  };
  check_templates(rows);
}

TEST_CASE("edge templates: words are HAProxy's") {
  CHECK((config_words(" a\\ b 'c \\d' \"e \\\" f\"g # h") ==
         std::vector<std::string>{"a b", "c \\d", "e \" fg"}));
  CHECK(config_words("\t ").empty());
  CHECK((config_words("'' \\") == std::vector<std::string>{"", "\\"}));
}

}  // namespace
}  // namespace muster::edge
