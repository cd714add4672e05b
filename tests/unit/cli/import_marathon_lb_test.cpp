#include "cli/migrate/import_marathon_lb.hpp"

#include <algorithm>
#include <string>
#include <vector>

#include <doctest/doctest.h>

namespace muster::cli {
namespace {

std::string note_on(const ImportedConfig& made, const std::string& option) {
  const auto found = std::ranges::find_if(
      made.notes, [&](const std::string& note) { return note.starts_with(option + ": "); });
  return found == made.notes.end() ? std::string{} : *found;
}

std::string toml_of(const std::string& line) {
  const auto made = import_marathon_lb(line);
  REQUIRE(made.has_value());
  CHECK(made->problem == "");
  const std::size_t first = made->toml.find("[marathon]");
  REQUIRE(first != std::string::npos);
  return made->toml.substr(first);
}

TEST_CASE("marathon-lb's command line becomes two sections, however it is written") {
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

TEST_CASE("each of marathon-lb's settings that muster has is taken") {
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

TEST_CASE("what has no counterpart in marathon-lb's line is named") {
  const auto made = import_marathon_lb(
      "PORTS=9090 sse --group a --ssl-certs /a.pem,/b.pem --reload-interval 5 --colour red -x "
      "--dcos-auth-credentials x --marathon https://10.0.0.1");
  REQUIRE(made.has_value());
  CHECK(note_on(*made, "--ssl-certs").find("/etc/muster/certs") != std::string::npos);
  CHECK(note_on(*made, "--ssl-certs").find("/a.pem,/b.pem") != std::string::npos);
  for (const char* const option : {"PORTS", "--reload-interval", "--colour", "-x", "--health-check",
                                   "--dcos-auth-credentials", "--marathon"}) {
    CHECK_MESSAGE(note_on(*made, option) != "", option);
  }
  const auto secret = import_marathon_lb("sse --group a --auth-credentials me:hidden");
  REQUIRE(secret.has_value());
  CHECK((secret->toml + note_on(*secret, "--auth-credentials")).find("hidden") ==
        std::string::npos);
}

TEST_CASE("what is no command line of marathon-lb is refused with the reason") {
  struct Row {
    const char* line;
    const char* why;
  };
  for (const Row& row : {Row{"", "--group"}, Row{"sse", "--group"}, Row{"sse --group", "--group"},
                         Row{"sse --group 'a", "quote"}, Row{"sse --group a -m", "--marathon"}}) {
    CAPTURE(row.line);
    const auto made = import_marathon_lb(row.line);
    REQUIRE_FALSE(made.has_value());
    CHECK(made.error().find(row.why) != std::string::npos);
  }
}

}  // namespace
}  // namespace muster::cli
