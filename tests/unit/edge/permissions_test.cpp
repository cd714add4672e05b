#include "edge/core/permissions.hpp"

#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "tests/support/golden.hpp"

namespace muster::edge {
namespace {

std::string complaint(const std::string& text, bool can_change_user = false) {
  const HaproxyPermissions reach{
      can_change_user, [](const std::string& path) { return !path.starts_with("/etc/muster"); },
      [](const std::string& path) { return path.starts_with("/run/muster-edge/"); }};
  return find_permission_error(text, reach);
}

TEST_CASE("an operator's line is split into words as HAProxy splits it") {
  using Words = std::vector<std::string>;
  struct Row {
    std::string line;
    Words words;
  };
  const std::vector<Row> rows{
      {"", {}},
      {" \t\r\f\v", {}},
      {"# user a", {}},
      {"\tuser\t a#b c", {"user", "a"}},
      {R"(ch"roo"t '/a b')", {"chroot", "/a b"}},
      {R"(user"" "")", {"user", ""}},
      {R"("us'er" 'a"b')", {"us'er", "a\"b"}},
      {R"(\x75ser '\x75ser' "\x75ser")", {"user", "\\x75ser", "user"}},
      {R"(us\er a\ b \# \x7)", {"us\\er", "a b", "#", "\\x7"}},
      {R"(a\)", {"a\\"}},
      {R"("open)", {"open"}},
  };
  for (const Row& row : rows) {
    CAPTURE(row.line);
    CHECK(line_words(row.line) == row.words);
  }
}

TEST_CASE("an operator's lines that would crash HAProxy are reported with a remedy") {
  struct Row {
    std::string text;
    std::vector<std::string> identifiers;  // the directives, or the path and a usable directory
  };
  const std::vector<Row> rows{
      {"maxconn 10\n  chroot /var/lib/haproxy\n", {"`chroot`"}},
      {"chroot /a\nstats socket /run/a\nuser b\ngroup b", {"`chroot`, `user`, `group`"}},
      {"\t\"user\"\thaproxy", {"`user`"}},
      {"\xEF\xBB\xBFUser haproxy", {"`user`"}},
      {"group haproxy\r\n", {"`group`"}},
      {"uid 0", {"`uid`"}},
      {"gid 0", {"`gid`"}},
      {"userlist a\n  user joe password x\nbackend b\nprogram c\n  user joe", {"`user`"}},
      {"pidfile /run/haproxy.pid", {"/run/haproxy.pid", "/run/muster-edge"}},
      {"stats socket unix@/run/haproxy/admin.sock mode 660",
       {"/run/haproxy/admin.sock", "/run/muster-edge"}},
      {"errorfile 503 /etc/muster/edge.d/503.http",
       {"/etc/muster/edge.d/503.http", "/etc/haproxy"}},
      {"http-request deny if { src -f \"/etc/muster/bad\" }", {"/etc/muster/bad", "/etc/haproxy"}},
      {"use_backend %[src,map_ip(/etc/muster/a.map,b)]", {"/etc/muster/a.map", "/etc/haproxy"}},
      {"bind :8443 ssl crt /etc/muster/certs/a.pem", {"/etc/muster/certs/a.pem", "/etc/haproxy"}},
  };
  std::string messages;
  for (const Row& row : rows) {
    CAPTURE(row.text);
    const std::string message = complaint(row.text);
    for (const std::string& identifier : row.identifiers) {
      CHECK(message.contains(identifier));
    }
    messages += message + '\n';
  }
  muster::testing::check_golden("edge-config-errors", messages);
}

TEST_CASE("an operator's other lines are left to HAProxy's validation") {
  for (const std::string text :
       {"", "# chroot /x\nlog /dev/log local0 # user x",
        "userlist a\n  group staff users joe\n  user joe insecure-password x\n\n  user ann",
        "stats socket /run/muster-edge/own.sock",
        "stats socket ipv4@127.0.0.1:9999\nstats timeout 9s",
        "errorfile 503 /etc/haproxy/errors/503.http", "use_backend user if { path_beg /user }",
        "http-request redirect location http://a.org/etc/muster", "nonsense"}) {
    CAPTURE(text);
    CHECK(complaint(text) == "");
  }
  CHECK(complaint("user haproxy\ngroup haproxy\nchroot /var/lib/haproxy", true) == "");
}

}  // namespace
}  // namespace muster::edge
