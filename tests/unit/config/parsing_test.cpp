// How a configuration is read, beside what its keys mean.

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

TEST_CASE("keys within keys beyond any sense are refused, and end nothing") {
  std::string deep = "a";
  for (int i = 0; i < 131'000; ++i) deep += ".a";
  const std::string said = error_of("\n" + deep + " = 1\n");
  testing::check_mentions(said, {"m.toml:2: ", " 8 "});

  CHECK(error_of("\n[" + deep + "]\n") == said);
  CHECK(error_of("\nmesos = {" + deep + " = 1}\n") == said);
  // As deep as they can get: a few in each of the tables that TOML lets stand in one another.
  std::string nested = "1";
  for (int i = 0; i < 250; ++i) nested = "{a.a.a.a.a.a.a.a.a = " + nested + "}";
  CHECK(error_of("b = " + nested + "\n").starts_with("m.toml:1: b: "));
}

TEST_CASE("dots that make no levels are nobody's business") {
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

TEST_CASE("a path counts from the file that names it") {
  const auto key_file = [](std::string_view file, std::vector<std::string> set) {
    const std::string_view text = "gossip.key_file = \"gossip.key\"\n";
    return parse_config(text, file, {.environment = {}, .set = std::move(set)}).gossip.key_file;
  };
  CHECK(key_file("/etc/muster/muster.toml", {}) == "/etc/muster/gossip.key");
  CHECK(key_file("muster.toml", {}) == "gossip.key");
  CHECK(key_file("/etc/muster/muster.toml", {"gossip.key_file=/k"}) == "/k");
  CHECK(key_file("/etc/muster/muster.toml", {"gossip.key_file=k"}) == "k");  // the shell's folder
}

TEST_CASE("what is allowed and hardly meant is named") {
  const auto said = [](const std::string& text) {
    return parse_config("mesos.masters = \"http://a:1\"\n" + text, "m.toml").warnings;
  };
  CHECK(said("").empty());
  CHECK(said("[dns]\nenabled = false\nhttp_listen = \"10.0.0.1\"\n").size() == 1);
  CHECK(said("dns.upstreams = [\"fe80::1%eth0\", \"2001:db8::1\"]\n").empty());
  const auto linked = said("dns.upstreams = [\"fe80::1\", \"10.0.0.1\"]\n");
  REQUIRE(linked.size() == 1);
  CHECK(linked.front().starts_with("dns.upstreams: fe80::1 "));
}

TEST_CASE("masters behind names that muster answers itself are named") {
  const auto doubts_of = [](const std::string& text) {
    return parse_config(text, "m.toml").warnings.size();
  };
  CHECK(doubts_of("mesos.masters = \"http://leader.mesos:5050\"") == 1);
  CHECK(doubts_of("mesos.masters = \"zk://zk-1.zk,Master.Mesos./mesos\"") == 1);
  CHECK(doubts_of("dns.domain = \"corp\"\nmesos.masters = \"http://leader.corp:5050\"") == 1);
  CHECK(doubts_of("dns.domain = \"corp\"\nmesos.masters = \"http://leader.mesos:5050\"") == 0);
  CHECK(doubts_of("mesos.masters = \"http://mesos.example:5050\"") == 0);
  CHECK(doubts_of("dns.enabled = false\nmesos.masters = \"http://leader.mesos:5050\"") == 0);
  CHECK(doubts_of("gossip.join = [\"master.mesos\", \"10.0.0.1\"]\ngossip.insecure = true") == 1);
}

TEST_CASE("what an earlier version started with is named, and keeps no daemon from starting") {
  const auto read = [](const std::string& text) {
    return parse_config("mesos.masters = \"http://a:1\"\n[dns]\n" + text, "m.toml");
  };
  const Config nowhere = read("listen = []\n");
  CHECK(nowhere.warnings.size() == 1);
  CHECK(nowhere.dns.listen == std::vector{*Endpoint::parse("127.0.0.1:53")});

  const Config no_source = read("ip_sources = []\n");
  CHECK(no_source.warnings.size() == 1);
  CHECK(no_source.dns.naming.ip_sources == Config::Dns{}.naming.ip_sources);

  for (const char* text : {"upstreams = [\"0.0.0.0\", \"8.8.8.8\"]\n",
                           "listen = \"[::]:53\"\nupstreams = [\"::1\", \"8.8.8.8\"]\n"}) {
    const Config circle = read(text);
    CHECK(circle.warnings.size() == 1);
    REQUIRE(circle.dns.upstreams.size() == 1);
    CHECK(to_string(circle.dns.upstreams.front().endpoint) == "8.8.8.8:53");
  }
}

TEST_CASE("what DNS alone would refuse is no mistake where there is none") {
  CHECK(error_of("mesos.masters = \"http://a:1\"\n[dns]\nenabled = false\ntransfer_to = "
                 "\"10.0.0.1/8\"\n[dns.cnames]\n\"a.example\" = \"b\"\n") == "(accepted)");
}

TEST_CASE("a secret is what was typed, whichever editor saved it") {
  const testing::TestFolder folder;
  const std::string password = "h\xC3\xBCnter 2 ";
  std::string utf16{"\xFF\xFE"};
  for (const char c : std::string{"h\xFCnter 2 \r\n"}) utf16 += {c, '\0'};
  for (const std::string& text : {password, password + "\n", password + "\r\n",
                                  "\xEF\xBB\xBF" + password + "\r\nmore\r\n", utf16}) {
    CAPTURE(text);
    const auto secret = http::read_secret(folder.put("secret", text));
    REQUIRE(secret.has_value());
    CHECK(*secret == password);
  }
  CHECK(*http::read_secret(folder.put("secret", "\xE9\x80\xFF\n")) == "\xE9\x80\xFF");
  CHECK_FALSE(http::read_secret(folder.put("secret", "\r\n")).has_value());
}

TEST_CASE("a secret that others can read comes with all that is to be done") {
  if (::geteuid() != 0) return testing::skip("needs root to change a file's owner");
  const testing::TestFolder folder;
  const std::string file = folder.put("key", "secret");
  REQUIRE(::chown(file.c_str(), 4711, 4711) == 0);
  REQUIRE(::chmod(file.c_str(), 0644) == 0);
  std::string said;
  try {
    require_private(file, "gossip.key_file");
  } catch (const ConfigError& error) {
    said = error.what();
  }
  CHECK(said.starts_with(file + ": gossip.key_file: "));
  testing::check_mentions(said, {"chown root:muster", "chmod 640"});
}

}  // namespace
}  // namespace muster::config
