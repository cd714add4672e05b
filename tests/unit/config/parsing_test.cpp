// Tests the parsing of the file, paths, warnings and secrets, as opposed to individual keys.

#include <sys/stat.h>
#include <unistd.h>

#include <doctest/doctest.h>

#include "base/io/http/secret.hpp"
#include "config/config.hpp"
#include "config/secrets.hpp"
#include "tests/support/skip.hpp"
#include "tests/support/test_folder.hpp"
#include "tests/unit/daemon/message_checks.hpp"

namespace muster::config {
namespace {

std::string error_of(std::string_view text) {
  try {
    (void)parse_config(text, "m.toml");
  } catch (const ConfigError& error) {
    return error.what();
  }
  return "(accepted)";
}

TEST_CASE("deeply nested keys are rejected without overflowing the stack") {
  std::string deep = "a";
  for (int i = 0; i < 131'000; ++i) deep += ".a";
  const std::string message = error_of("\n" + deep + " = 1\n");
  testing::check_mentions(message, {"m.toml:2: ", " 8 "});

  CHECK(error_of("\n[" + deep + "]\n") == message);
  CHECK(error_of("\nmesos = {" + deep + " = 1}\n") == message);
  // The deepest possible input: a dotted key in each level of nested inline tables.
  std::string nested = "1";
  for (int i = 0; i < 250; ++i) nested = "{a.a.a.a.a.a.a.a.a = " + nested + "}";
  CHECK(error_of("b = " + nested + "\n").starts_with("m.toml:1: b: "));
}

TEST_CASE("dots in strings and comments do not count as nesting") {
  const std::string name = "a.b.c.d.e.f.g.h.i.j.k";
  CHECK(error_of("mesos.masters = \"http://" + name + ":5050\"  # " + name + "'" + name +
                 "\n[dns.zones]\n\"" + name + "\" = ['10.0.0.1', '''10.0.0.2''', " +
                 R"("""10.0.0.3"""])" + "\n") == "(accepted)");
  testing::check_mentions(error_of("mesos.masters = \"http://a.b.c.d.e\n# a.b.c.d.e.f.g\n"),
                          {"m.toml:1: ", "TOML"});
  const Config config = parse_config("mesos.masters = \"http://a:1\"\n", "m.toml",
                                     {.environment = {}, .set = {"metrics.allowed_hosts=" + name}});
  CHECK(config.metrics.allowed_hosts == std::vector{name});
}

TEST_CASE("a relative path is resolved against the configuration file's directory") {
  const auto key_file = [](std::string_view file, std::vector<std::string> set) {
    const std::string_view text = "gossip.key_file = \"gossip.key\"\n";
    return parse_config(text, file, {.environment = {}, .set = std::move(set)}).gossip.key_file;
  };
  CHECK(key_file("/etc/muster/muster.toml", {}) == "/etc/muster/gossip.key");
  CHECK(key_file("muster.toml", {}) == "gossip.key");
  CHECK(key_file("/etc/muster/muster.toml", {"gossip.key_file=/k"}) == "/k");
  CHECK(key_file("/etc/muster/muster.toml", {"gossip.key_file=k"}) ==
        "k");  // the working directory
}

TEST_CASE("valid but ineffective settings produce warnings") {
  const auto warnings_of = [](const std::string& text) {
    return parse_config("mesos.masters = \"http://a:1\"\n" + text, "m.toml").warnings;
  };
  CHECK(warnings_of("").empty());
  CHECK(warnings_of("[dns]\nenabled = false\nhttp_listen = \"10.0.0.1\"\n").size() == 1);
  CHECK(warnings_of("dns.upstreams = [\"fe80::1%eth0\", \"2001:db8::1\"]\n").empty());
  const auto link_local = warnings_of("dns.upstreams = [\"fe80::1\", \"10.0.0.1\"]\n");
  REQUIRE(link_local.size() == 1);
  CHECK(link_local.front().starts_with("dns.upstreams: fe80::1 "));
}

TEST_CASE("masters and seeds in muster's own domains produce a warning") {
  const auto count_warnings = [](const std::string& text) {
    return parse_config(text, "m.toml").warnings.size();
  };
  CHECK(count_warnings("mesos.masters = \"http://leader.mesos:5050\"") == 1);
  CHECK(count_warnings("mesos.masters = \"zk://zk-1.zk,Master.Mesos./mesos\"") == 1);
  CHECK(count_warnings("dns.domain = \"corp\"\nmesos.masters = \"http://leader.corp:5050\"") == 1);
  CHECK(count_warnings("dns.domain = \"corp\"\nmesos.masters = \"http://leader.mesos:5050\"") == 0);
  CHECK(count_warnings("mesos.masters = \"http://mesos.example:5050\"") == 0);
  CHECK(count_warnings("dns.enabled = false\nmesos.masters = \"http://leader.mesos:5050\"") == 0);
  CHECK(count_warnings("gossip.join = [\"master.mesos\", \"10.0.0.1\"]\ngossip.insecure = true") ==
        1);
}

TEST_CASE("values that earlier versions accepted are corrected with a warning") {
  const auto read = [](const std::string& text) {
    return parse_config("mesos.masters = \"http://a:1\"\n[dns]\n" + text, "m.toml");
  };
  const Config no_listener = read("listen = []\n");
  CHECK(no_listener.warnings.size() == 1);
  CHECK(no_listener.dns.listen == std::vector{*Endpoint::parse("127.0.0.1:53")});

  const Config no_source = read("ip_sources = []\n");
  CHECK(no_source.warnings.size() == 1);
  CHECK(no_source.dns.naming.ip_sources == Config::Dns{}.naming.ip_sources);

  for (const char* text : {"upstreams = [\"0.0.0.0\", \"8.8.8.8\"]\n",
                           "listen = \"[::]:53\"\nupstreams = [\"::1\", \"8.8.8.8\"]\n"}) {
    const Config looping = read(text);
    CHECK(looping.warnings.size() == 1);
    REQUIRE(looping.dns.upstreams.size() == 1);
    CHECK(to_string(looping.dns.upstreams.front().endpoint) == "8.8.8.8:53");
  }
}

TEST_CASE("invalid DNS settings are accepted while DNS is disabled") {
  CHECK(error_of("mesos.masters = \"http://a:1\"\n[dns]\nenabled = false\ntransfer_to = "
                 "\"10.0.0.1/8\"\n[dns.cnames]\n\"a.example\" = \"b\"\n") == "(accepted)");
}

TEST_CASE("a secret file can have any line ending or byte order mark") {
  const testing::TestFolder directory;
  const std::string password = "h\xC3\xBCnter 2 ";
  for (const std::string& text :
       {password, password + "\n", password + "\r\n", "\xEF\xBB\xBF" + password + "\r\nmore\r\n"}) {
    CAPTURE(text);
    const auto secret = http::read_secret(directory.put("secret", text));
    REQUIRE(secret.has_value());
    CHECK(*secret == password);
  }
  CHECK_FALSE(http::read_secret(directory.put("secret", "\r\n")).has_value());
}

TEST_CASE("a configuration or secret file that is not UTF-8 is rejected with the fix") {
  const testing::TestFolder directory;
  for (const std::string& text :
       {std::string{"\xFF\xFE#\0", 4}, std::string{"#\0", 2}, std::string{"# h\xFCnter"}}) {
    CAPTURE(text);
    CHECK(error_of(text).starts_with("m.toml: line 1 is not UTF-8"));
    const auto secret = http::read_secret(directory.put("secret", text));
    REQUIRE_FALSE(secret.has_value());
    CHECK(secret.error().contains("iconv"));
  }
  CHECK(error_of("\xEF\xBB\xBF\r\n[mesos]\r\n\r\nmasters = \"http://a:1\"\r\n") == "(accepted)");
}

TEST_CASE("the error for a world-readable secret includes the complete fix") {
  if (::geteuid() != 0) return testing::skip("needs root to change a file's owner");
  const testing::TestFolder directory;
  const std::string file = directory.put("key", "secret");
  REQUIRE(::chown(file.c_str(), 4711, 4711) == 0);
  REQUIRE(::chmod(file.c_str(), 0644) == 0);
  std::string message;
  try {
    require_private(file, "gossip.key_file");
  } catch (const ConfigError& error) {
    message = error.what();
  }
  CHECK(message.starts_with(file + ": gossip.key_file: "));
  testing::check_mentions(message, {"chown root:muster", "chmod 640"});
}

}  // namespace
}  // namespace muster::config
