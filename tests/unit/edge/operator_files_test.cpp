#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "edge/core/file_selection.hpp"
#include "edge/core/rule_files.hpp"
#include "edge/core/stats_csv.hpp"

namespace muster::edge {
namespace {

TEST_CASE("edge files: a line that cannot have its effect is reported") {
  for (const auto& [name, text] : std::vector<std::pair<std::string, std::string>>{
           {"allowlist.cfg", "# office only\rhttp-request deny\r"},
           {"https.cfg", "frontend https\n  http-request deny\n"},
           {"timeouts.cfg", "defaults\n  timeout server 5m\n"},
           {"http.old.cfg", "http-request deny"},
           {"defaults.cfg", "tcp-request connection reject"},
           {"global.cfg", "description edge"},
           {"http.cfg", "mode tcp"},
           {"tcp.cfg", "mode http # all"},
           {"tcp.cfg", "http-request deny"}}) {
    INFO(name, ": ", text);
    std::vector<LineProblem> problems;
    additions_of({{"a.cfg", "backend a\n"}, {name, text}}, &problems);
    REQUIRE(problems.size() == 1);
    CHECK(problems[0].file == name);
  }
}

TEST_CASE("edge files: a heading moves the following lines to their section") {
  std::vector<LineProblem> problems;
  const Additions additions = additions_of(
      {{"global.cfg", "global\n maxconn 5\ndefaults # all\n retries 1\nlisten x\n bind :1\n"},
       {"tcp.cfg", "maxconn 6\nbackend y\n mode http\n"}},
      &problems);
  CHECK(problems.empty());
  CHECK(additions == Additions{.global = "  # global.cfg\n  maxconn 5\n",
                               .defaults = "  retries 1\n",
                               .http = "",
                               .tcp = "  # tcp.cfg\n  maxconn 6\n",
                               .sections = "listen x\n  bind :1\nbackend y\n  mode http\n"});
}

TEST_CASE("edge files: lists and maps are watched, but not request paths or HAProxy's output") {
  CHECK(referenced_files("acl a src -f /a.lst -f \"/b c.lst\"\r\nerrorfile 503 /503.http\n"
                         "use_backend %[req.hdr(host),lower,map_dom(/d.map,none)]\n"
                         "http-request deny if { path /proc/self/environ } # -f /e\n"
                         "pidfile /run/x.pid\nserver-state-file /state\n") ==
        std::set<std::string>{"/a.lst", "/b c.lst", "/503.http", "/d.map"});
}

TEST_CASE("edge files: only a file that may restrict a client has access rules") {
  for (const char* text : {"http-response set-heder X-Frame-Options DENY",
                           "http-request del-header X-Forwarded-Proto unless { ssl_fc }",
                           "http-request redirect scheme https unless is_secure",
                           "redirect location https://a.org/ unless { ssl_fc }"}) {
    CHECK_MESSAGE(!has_access_rules(text), std::string{text});
  }
  for (const char* text :
       {"HTTP-REQUEST DENY", "tcp-request content reject", "acl office src ::1", "unless",
        "http-request if { path /a } deny", "http-request denny unless { path_beg /public }",
        "http-request return status 403 { src ::1 }",
        "http-request return status 403 unless { hdr(x-token) secret }",
        "redirect location /login unless { path /login } || { cook(id) 1 }",
        "use_backend blocked unless { hdr(host) -f /list }",
        "tcp-request session set-var(sess.ip) src",
        "http-request del-header X-User unless { hdr(x-key) -f /list }",
        "redirect location /login unless { ssl_fc_has_crt }"}) {
    CHECK_MESSAGE(has_access_rules(text), std::string{text});
  }
}

TEST_CASE("edge files: access rules that cannot be loaded block reloads or close their ports") {
  const std::string rule = "http-request deny unless { src -f /list }";
  const std::string closed{kClosedRules};
  struct Row {
    std::string current;
    std::string loaded;
    bool running;
    std::string expected;  // the active version
  };
  for (const Row& row : std::vector<Row>{{rule, rule, true, rule},
                                         {rule, rule, false, closed},
                                         {"typo", rule, false, closed},
                                         {rule, "", true, ""},
                                         {rule, closed, true, closed},
                                         {"http-request denny if { src ::1 }", "", false, closed},
                                         {std::string{"h\0t\0", 4}, "", false, closed},
                                         {"typo # deny", "", false, ""}}) {
    INFO(row.current, ", after ", row.loaded);
    FileVersions versions{{{"http.cfg", row.current}}, {}, {}, {}, {}, row.running};
    if (!row.loaded.empty()) versions.active = versions.loaded = {{"http.cfg", row.loaded}};
    const auto validate = [&closed](const AdditionFiles& files) -> ValidationResult {
      return files.empty() || files.at("http.cfg") == closed ? "" : "alert";
    };
    FileSelection selection = select_files(
        versions, {[](const std::string&, const std::string&) { return std::string{}; }, validate});
    enforce_access_rules(versions, selection);
    CHECK(selection.active["http.cfg"] == row.expected);
    CHECK(selection.reload_blocker.empty() == (row.expected != rule));
    CHECK(selection.closed_at_start.contains("http.cfg") == (row.running && row.loaded.empty()));
  }
}

TEST_CASE("edge statistics: an instance without a slot has a row, as after a reload") {
  const Endpoint endpoint = *Endpoint::parse("10.0.0.1:31000");
  const std::string before_status(16, ',');
  const StatsBackend backend{
      "web_80", {}, {{endpoint, {marathon_lb_server_name("agent-1.dc", endpoint), true}}}};
  CHECK(stats_csv("http_1,BACKEND" + before_status + "UP,1,\n", {{"http_1", backend}}) ==
        "web_80,agent-1_dc_10_0_0_1_31000" + before_status + "MAINT,,\nweb_80,BACKEND" +
            before_status + "UP,1,\n");
}

}  // namespace
}  // namespace muster::edge
