#include "cli/migrate/import_marathon_lb.hpp"

#include <algorithm>
#include <string>
#include <vector>

#include <doctest/doctest.h>

namespace muster::cli {
namespace {

std::string note_on(const ImportedConfig& imported, const std::string& option) {
  const auto found = std::ranges::find_if(
      imported.notes, [&](const std::string& note) { return note.starts_with(option + ": "); });
  return found == imported.notes.end() ? std::string{} : *found;
}

std::string toml_of(const std::string& line) {
  const auto imported = import_marathon_lb(line);
  REQUIRE(imported.has_value());
  CHECK(imported->problem == "");
  const std::size_t first = imported->toml.find("[marathon]");
  REQUIRE(first != std::string::npos);
  return imported->toml.substr(first);
}

TEST_CASE("a marathon-lb command line becomes two sections, in any spelling") {
  const std::string wanted =
      "[marathon]\nurls = [\"http://10.0.0.1:8080\", \"http://10.0.0.2:8080\"]\n\n"
      "[edge]\ngroups = [\"external\"]\n";
  for (const char* const line :
       {"sse --group external --marathon http://10.0.0.1:8080 http://10.0.0.2:8080",
        "/marathon-lb/run sse -m http://10.0.0.1:8080 http://10.0.0.2:8080 --group=external",
        "sse --health -sm http://10.0.0.1:8080 'http://10.0.0.2:8080' --group \"external\"",
        "./marathon_lb.py \\\n  --marathon http://10.0.0.1:8080 http://10.0.0.2:8080 \\\r\n  "
        "--group "
        "ext\\ernal --haproxy-map"}) {
    CAPTURE(line);
    CHECK(toml_of(line) == wanted);
  }
}

TEST_CASE("every marathon-lb option with an equivalent is imported") {
  const std::string toml = toml_of(
      "sse --group a --group '*' --strict-mode --dont-bind-http-https --auth-credentials me:secret "
      "--marathon https://10.0.0.1:8443 --marathon-ca-cert /ca.pem --min-serv-port-ip-per-task "
      "10000");
  CHECK(toml ==
        "[marathon]\nurls = [\"https://10.0.0.1:8443\"]\nusername = \"me\"\n"
        "password_file = \"/etc/muster/marathon-password\"\nca_file = \"/ca.pem\"\n\n"
        "[edge]\ngroups = [\"a\", \"*\"]\nunlabeled_apps = true\nstrict = true\nhttp_port = "
        "0\nhttps_port = 0\n"
        "ports = \"10000-10100\"\n");
}

TEST_CASE("marathon-lb's CA is dropped if the password travels in clear text") {
  const auto imported = import_marathon_lb(
      "sse --group a --auth-credentials me:x --marathon http://a:8080 --marathon-ca-cert /ca.pem");
  REQUIRE(imported.has_value());
  CHECK_FALSE(imported->toml.contains("ca_file"));
  CHECK(note_on(*imported, "--marathon-ca-cert").contains("clear text"));
}

TEST_CASE("marathon-lb options without an equivalent produce notes") {
  const auto imported = import_marathon_lb(
      "PORTS=9090 sse --group a --ssl-certs /a.pem,/b.pem --reload-interval 5 --colour red -x "
      "--dcos-auth-credentials x --marathon https://10.0.0.1");
  REQUIRE(imported.has_value());
  CHECK(note_on(*imported, "--ssl-certs").contains("/etc/muster/certs"));
  CHECK(note_on(*imported, "--ssl-certs").contains("/a.pem,/b.pem"));
  for (const char* const option : {"PORTS", "--reload-interval", "--colour", "-x", "--health-check",
                                   "--dcos-auth-credentials", "--marathon"}) {
    CHECK_MESSAGE(note_on(*imported, option) != "", option);
  }
  const auto secret = import_marathon_lb("sse --group a --auth-credentials me:hidden");
  REQUIRE(secret.has_value());
  CHECK(!(secret->toml + note_on(*secret, "--auth-credentials")).contains("hidden"));
}

TEST_CASE("an invalid marathon-lb command line is rejected with the reason") {
  struct Row {
    const char* line;
    const char* reason;
  };
  for (const Row& row : {Row{"", "--group"}, Row{"sse", "--group"}, Row{"sse --group", "--group"},
                         Row{"sse --group 'a", "quote"}, Row{"sse --group a -m", "--marathon"}}) {
    CAPTURE(row.line);
    const auto imported = import_marathon_lb(row.line);
    REQUIRE_FALSE(imported.has_value());
    CHECK(imported.error().contains(row.reason));
  }
}

}  // namespace
}  // namespace muster::cli
