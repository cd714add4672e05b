#include "cli/setup/redact.hpp"

#include <doctest/doctest.h>

using namespace muster::cli;

TEST_CASE("redact: removes secrets and keeps all other text") {
  const std::string key(64, 'a');
  const struct {
    std::string text;
    std::string redacted;
  } rows[] = {
      {"zk://user:pass@10.0.0.1:2181/mesos", "zk://***@10.0.0.1:2181/mesos"},
      {"http://u:p@ss@host/x and http://host/a@b", "http://***@host/x and http://host/a@b"},
      {"password = \"hunter2 and more\"\nnext = 1", "password = \"***\"\nnext = 1"},
      {"{\"HAPROXY_0_HTTP_AUTH\":\"me:pw\",\"id\":\"/web\"}",
       "{\"HAPROXY_0_HTTP_AUTH\":\"***\",\"id\":\"/web\"}"},
      {"GET /x?token=abc&y=1 HTTP/1.1", "GET /x?token=***&y=1 HTTP/1.1"},
      {"Authorization: Basic dTpw\r\nHost: a", "Authorization: ***\r\nHost: a"},
      {"key " + key + ".", "key ***."},
      {"-----BEGIN PRIVATE KEY-----\nMIIE\n-----END PRIVATE KEY-----\nrest", "***\nrest"},
      {"mesos.password_file = \"/etc/muster/password\"",
       "mesos.password_file = \"/etc/muster/password\""},
      {"revision 0123456789abcdef0123456789abcdef01234567",
       "revision 0123456789abcdef0123456789abcdef01234567"},
      {"it said s3cr3t-word here", "it said *** here"},
      {R"("cause":"\"https://b/a.tgz?sig=x\"")", R"("cause":"\"https://b/a.tgz?***\"")"},
      {"passphrase: two words\nnext", "passphrase: ***\nnext"},
      {R"("https://CORP\\ci:pw@repo/a")", R"("https://***@repo/a")"},
      {R"(https://host/?token=ab\\tcd next)", "https://host/?*** next"},
      {"/run/secrets/token:abc", "/run/secrets/token:***"},
      {R"(password="a\" token="abc")", R"(password="***"***")"},
      {"password:", "password:"},
      {"token=", "token="},
  };
  for (const auto& row : rows) {
    CAPTURE(row.text);
    CHECK(redact(row.text, {"s3cr3t-word", "a"}) == row.redacted);
  }
}
