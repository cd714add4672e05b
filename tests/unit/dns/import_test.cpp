#include "cli/migrate/import.hpp"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "config/config.hpp"
#include "tests/support/golden.hpp"

using namespace muster;
using cli::import_config;

TEST_SUITE_BEGIN("dns/import");

namespace {

bool noted(const cli::ImportedConfig& made, std::string_view key) {
  return std::any_of(made.notes.begin(), made.notes.end(), [&](const std::string& note) {
    return note.starts_with(std::string{key} + ": ");
  });
}

struct InvalidInput {
  std::string text;
  std::string location;  // the file, line or key that the error must contain
};

std::vector<InvalidInput> invalid_settings() {
  return {
      {"", "input:1: "},
      {"{", "input:1: "},
      {"[]", "input: "},
      {"{} x", "input:1: "},
      {"{}", "Masters: "},
      {R"({"masters":"10.0.0.1:5050"})", "Masters: "},
      {R"({"masters":[1]})", "Masters: "},
      {R"({"masters":["10.0.0.1"]})", "Masters: "},
      {R"({"masters":["a:1"],"port":0})", "Port: "},
      {R"({"masters":["a:1"],"port":"53"})", "Port: "},
      {R"({"masters":["a:1"],"ttl":-1})", "TTL: "},
      {R"({"masters":["a:1"],"ttl":1.5})", "TTL: "},
      {R"({"masters":["a:1"],"domain":7})", "Domain: "},
      {R"({"masters":["a:1"],"listener":"eth0"})", "Listener: "},
      {R"({"masters":["a:1"],"resolvers":["dns.example"]})", "Resolvers: "},
      {R"({"masters":["a:1"],"zoneResolvers":[]})", "ZoneResolvers: "},
      {R"({"masters":["a:1"],"zoneResolvers":{"a":"1.1.1.1"}})", "ZoneResolvers: "},
      {R"({"masters":["a:1"],"externalon":"yes"})", "ExternalOn: "},
      {R"({"masters":["a:1"],"mesosCredentials":"x"})", "MesosCredentials: "},
      {R"({"masters":["a:1"],"mesosAuthentication":"kerberos"})", "mesosAuthentication: "},
      {R"({"masters":["a:1"],"SOARefresh":0})", "SOARefresh: "},
      {R"({"masters":["a:1"],"httplistener":"x"})", "HTTPListener: "},
  };
}

std::vector<InvalidInput> invalid_files() {
  return {
      {"", "c.json:1: "},
      {"{\n\"masters\": [\"a:1\"]\n\"ttl\": 1}", "c.json:3: "},
      {"{\n'masters': []}", "c.json:2: "},
      {"{\n“masters”: []}", "c.json:2: "},
      {"{\n\"masters\": [{{ masters }}]}", "c.json:2: "},
      {"{\"masters\": [\"a:1\"],\n\"domain\": \"\"}", "c.json:2: Domain: "},
      {"```json\n{}\n```", "c.json:1: "},
      {"{\n\"masters\": [\"{{ master }}:5050\"]}", "c.json:2: Masters: "},
      {"{\n\"zk\": \"zk://$MASTER:2181/mesos\"}", "c.json:2: Zk: "},
      {"{\n\"masters\": [\"a:1\"],\n", "c.json:3: "},
      {"{\n\"domain\": \"mesos,\n}", "c.json:2: "},
      {"{}\nx", "c.json:2: "},
      {"{\n\"masters\": [\"a:1\"],\n\"TTL\": \"60\"}", "c.json:3: TTL: "},
      {"{\"masters\": [\"a:1\"],\n\n\"dnson\": \"true\"}", "c.json:3: DnsOn: "},
      {"{\"masters\": [\"a:1\"],\n\"resolvers\": [\"x\"]}", "c.json:2: Resolvers: "},
      {"{\n\"email\": \"J\xFCrgen\"}", "c.json: line 2 "},
  };
}

}  // namespace

TEST_CASE("what is no Mesos-DNS configuration is refused, and the key is named") {
  for (const InvalidInput& row : invalid_settings()) {
    CAPTURE(row.text);
    const auto made = import_config(row.text);
    REQUIRE_FALSE(made.has_value());
    CAPTURE(made.error());
    CHECK(made.error().find(row.location) != std::string::npos);
  }
}

TEST_CASE("the least configuration keeps Mesos-DNS's defaults, and muster reads it") {
  const auto made = import_config(R"({"masters":["10.101.160.15:5050"]})");
  REQUIRE(made.has_value());
  const auto config = config::parse_config(made->toml, "imported");
  CHECK(config.mesos.masters_text == std::vector<std::string>{"http://10.101.160.15:5050"});
  CHECK(config.dns.ttl_seconds == 60);
  CHECK(config.dns.domain == "mesos");
  REQUIRE(config.dns.listen.size() == 1);
  CHECK(to_string(config.dns.listen[0]) == "0.0.0.0:53");
  REQUIRE_FALSE(config.dns.use_system_upstreams);
  REQUIRE(config.dns.upstreams.size() == 1);
  CHECK(to_string(config.dns.upstreams.front()) == "8.8.8.8:53");
  REQUIRE(config.dns.http_listen.size() == 1);
  CHECK(to_string(config.dns.http_listen[0]) == "0.0.0.0:8123");
  CHECK(config.dns.soa.retry == 600);
  CHECK(made->notes.empty());
  CHECK(made->problem.empty());
}

TEST_CASE("a whole configuration is taken over, and what has no counterpart is named") {
  // The one of Mesos-DNS's manual, with everything else that can be said. Keys in any case.
  const auto made = import_config(R"({
    "zk": "zk://10.101.160.15:2181/mesos",
    "masters": ["10.101.160.15:5050", "10.101.160.16:5050"],
    "mesosCredentials": {"principal": "my-\"principal\"", "secret": "super-secret"},
    "mesosAuthentication": "basic",
    "refreshSeconds": 60, "stateTimeoutSeconds": 300, "zkDetectionTimeout": 30,
    "TTL": 30, "DOMAIN": "Corp.Mesos", "port": 5353, "resolvers": ["169.254.169.254", "10.0.0.2:54"],
    "zoneResolvers": {"Weave": ["172.17.0.1"]},
    "timeout": 5, "httpon": true, "dnson": true, "httpport": 8124, "externalon": true,
    "listener": "fd00::1", "recurseon": false, "SetTruncateBit": false, "EnumerationOn": false,
    "SOAMname": "ns1.mesos", "SOARname": "root@ns1.mesos", "SOARefresh": 60, "SOARetry": 600,
    "SOAExpire": 86400, "SOAMinttl": 60, "EnforceRFC952": true, "SRVRecordDefaultWeight": 7,
    "IPSources": ["netinfo", "mesos", "docker", "host"], "mesosHTTPSOn": true,
    "CertFile": "/c", "KeyFile": "/k", "email": "root.mesos-dns.mesos"
  })");
  REQUIRE(made.has_value());
  CAPTURE(made->toml);
  const auto config = config::parse_config(made->toml, "imported");
  CHECK(to_string(*config.mesos.zookeeper) == "zk://10.101.160.15:2181/mesos");
  CHECK(config.mesos.zookeeper_https);
  CHECK(config.mesos.access.basic_user == "my-\"principal\"");
  CHECK(made->toml.find("super-secret") == std::string::npos);
  CHECK(config.dns.ttl_seconds == 30);
  CHECK(config.dns.domain == "corp.mesos");
  CHECK(to_string(config.dns.listen.at(0)) == "[fd00::1]:5353");
  CHECK(config.dns.upstreams.size() == 2);
  CHECK(config.dns.zone_upstreams.at("weave").size() == 1);
  CHECK(config.dns.naming.rfc952);
  CHECK(config.dns.naming.srv_weight == 7);
  CHECK_FALSE(config.dns.enumerate);
  CHECK(config.dns.naming.ip_sources == std::vector{dns::IpSource::netinfo, dns::IpSource::host});
  CHECK(config.dns.soa_mname == "ns1.mesos");
  CHECK(config.dns.soa_rname == "root.ns1.mesos");
  CHECK(config.dns.soa.retry == 600);
  CHECK(to_string(config.dns.http_listen.at(0)) == "0.0.0.0:8124");
  for (const char* const key :
       {"Masters", "mesosCredentials", "mesosHTTPSOn", "KeyFile", "RefreshSeconds",
        "StateTimeoutSeconds", "ZkDetectionTimeout", "Timeout", "recurseon", "SetTruncateBit",
        "IPSources", "SOAMinttl", "email"}) {
    CAPTURE(std::string{key});
    CHECK(noted(*made, key));
  }
}

TEST_CASE("nothing is forwarded where Mesos-DNS did not, and an empty list is the system's") {
  const auto off = import_config(R"({"masters":["a:1"],"externalon":false})");
  REQUIRE(off.has_value());
  const auto none = config::parse_config(off->toml, "imported");
  REQUIRE_FALSE(none.dns.use_system_upstreams);
  CHECK(none.dns.upstreams.empty());
  const auto system = import_config(R"({"masters":["a:1"],"resolvers":[]})");
  REQUIRE(system.has_value());
  CHECK(config::parse_config(system->toml, "imported").dns.use_system_upstreams);
}

TEST_CASE("with ZooKeeper alone it is followed, its password left for a file") {
  const auto made = import_config(R"({"zk":"zk://h:2181/mesos","mesosHTTPSOn":true})");
  REQUIRE(made.has_value());
  CHECK_FALSE(noted(*made, "zk"));
  const auto config = config::parse_config(made->toml, "imported");
  CHECK(to_string(*config.mesos.zookeeper) == "zk://h:2181/mesos");
  CHECK(config.mesos.zookeeper_https);
  const auto secret =
      import_config(R"({"zk":"zk://mesos:hunter2@h,i/mesos","CertFile":"/c","KeyFile":"/k"})");
  REQUIRE(secret.has_value());
  CHECK(noted(*secret, "zk"));
  CHECK(secret->toml.find("hunter2") == std::string::npos);
  const auto second = config::parse_config(secret->toml, "imported");
  CHECK(to_string(*second.mesos.zookeeper) == "zk://h:2181,i:2181/mesos");
  CHECK(second.mesos.zookeeper_auth_file == "/etc/muster/zk-auth");
  CHECK(second.mesos.access.cert_file == "/c");
  CHECK(second.mesos.access.key_file == "/k");
}

TEST_CASE("credentials without HTTPS are imported as a valid configuration") {
  const std::string secured =
      R"("CACertFile":"/ca","mesosCredentials":{"principal":"me","secret":"x"}})";
  const auto zookeeper = import_config(R"({"zk":"zk://h/mesos",)" + secured);
  REQUIRE(zookeeper.has_value());
  CHECK(zookeeper->toml.contains("\nhttps = false\n"));
  CHECK(zookeeper->problem.empty());
  const auto plain = import_config(R"({"masters":["a:1"],)" + secured);
  REQUIRE(plain.has_value());
  CHECK(plain->problem.empty());
  CHECK(noted(*plain, "CACertFile"));
  const auto secure = import_config(R"({"masters":["https://a:1"],)" + secured);
  REQUIRE(secure.has_value());
  CHECK(config::parse_config(secure->toml, "imported").mesos.access.ca_file == "/ca");
}

TEST_CASE("the resolvers of Mesos-DNS keep their order, and those of DC/OS are hedged") {
  const auto dns_of = [](const std::string& json) {
    const auto made = import_config(json, {.name = "c.json", .masters = {"10.0.0.1:5050"}});
    REQUIRE(made.has_value());
    return config::parse_config(made->toml, "imported").dns;
  };
  const std::string servers = R"(["10.0.0.2","192.0.2.53"])";
  CHECK(dns_of(R"({"masters":["a:1"],"resolvers":)" + servers + "}").ordered_upstreams);
  CHECK(dns_of(R"({"masters":["a:1"],"zoneResolvers":{"corp":)" + servers + "}}").ordered_zones);
  CHECK_FALSE(dns_of(R"({"upstream_resolvers":)" + servers + "}").ordered_upstreams);
}

TEST_CASE("a ZooKeeper that is found by muster's own names is said to be") {
  struct Row {
    const char* zk;
    bool own;
  };
  for (const Row& row : {Row{"zk://zk-1.zk:2181,zk-2.zk:2181/mesos", true},
                         {"zk://u:p@h,ZK-2.ZK/mesos", true},
                         {"zk://h.zk.example:2181/a.zk,b", false},
                         {"zk://10.0.0.1:2181/mesos", false}}) {
    CAPTURE(row.zk);
    const auto made = import_config(std::string{R"({"zk":")"} + row.zk + "\"}");
    REQUIRE(made.has_value());
    CHECK(std::any_of(made->notes.begin(), made->notes.end(), [](const std::string& note) {
            return note.starts_with("mesos.masters: ");
          }) == row.own);
  }
}

TEST_CASE("Mesos-DNS goes by ZooKeeper where both are named, and so does muster") {
  const auto both = import_config(
      R"({"zk": "zk://10.0.0.1:2181/mesos", "masters": ["127.0.0.1:5050"], "domain": "mesos"})");
  REQUIRE(both.has_value());
  const auto config = config::parse_config(both->toml, "imported");
  CHECK(to_string(*config.mesos.zookeeper) == "zk://10.0.0.1:2181/mesos");
  CHECK(config.mesos.masters.empty());
  CHECK(noted(*both, "Masters"));

  // ZooKeeper by names that muster answers itself would never be found.
  const auto own = import_config(R"({"zk":"zk://zk-1.zk:2181/mesos","masters":["10.0.0.1:5050"]})");
  REQUIRE(own.has_value());
  CHECK(config::parse_config(own->toml, "imported").mesos.masters_text ==
        std::vector<std::string>{"http://10.0.0.1:5050"});
  const auto beside =
      import_config(R"({"zk":"zk://zk-1.zk:2181/mesos"})",
                    {.name = "mesos-dns.json", .masters = {"10.0.0.2:5050", "[fd00::3]:5050"}});
  REQUIRE(beside.has_value());
  CHECK(config::parse_config(beside->toml, "imported").mesos.masters_text ==
        std::vector<std::string>{"http://10.0.0.2:5050", "http://[fd00::3]:5050"});
}

TEST_CASE("masters and ZooKeeper are taken as people write them") {
  struct Row {
    std::string text;
    std::string masters;  // as TOML has it
  };
  const std::vector<Row> rows{
      {R"("masters":["http://10.0.0.1:5050"])", R"(["http://10.0.0.1:5050"])"},
      {R"("masters":["http://10.0.0.1:5050/", " HTTPS://m.example:5050 "])",
       R"(["http://10.0.0.1:5050", "https://m.example:5050"])"},
      {R"("masters":["", "10.0.0.1:5050", "http://10.0.0.1:5050"])", R"(["http://10.0.0.1:5050"])"},
      {R"("masters":["[fd00::1]:5050"], "zk": "")", R"(["http://[fd00::1]:5050"])"},
      {R"("mesosHTTPSOn":true,"masters":["http://10.0.0.1:5050"])", R"(["https://10.0.0.1:5050"])"},
      {R"("zk":"zk://h1:2181,h2:2181/mesos/")", R"("zk://h1:2181,h2:2181/mesos")"},
      {R"("zk":"ZK://h1, h2/mesos//","masters":null)", R"("zk://h1,h2/mesos")"},
      {R"("zk":"zk://h1/")", R"("zk://h1/")"},
  };
  for (const Row& row : rows) {
    CAPTURE(row.text);
    const auto made = import_config('{' + row.text + '}');
    REQUIRE_MESSAGE(made.has_value(), made.error());
    CAPTURE(made->toml);
    CHECK(made->toml.find("\nmasters = " + row.masters + '\n') != std::string::npos);
    CHECK(made->problem.empty());
  }
}

TEST_CASE("addresses that lead nowhere from other machines are named") {
  const std::vector<std::pair<std::string, std::string>> rows{
      {R"("masters":["localhost:5050"])", "localhost"},
      {R"("masters":["127.0.0.1:5050"])", "127.0.0.1"},
      {R"("zk":"zk://127.0.0.1:2181/mesos")", "127.0.0.1"},
      {R"("masters":["leader.mesos:5050"])", "leader.mesos"},
      {R"("zk":"zk://master.mesos:2181/mesos")", "master.mesos"},
      {R"("domain":"corp","masters":["m.corp:5050"])", "m.corp"},
  };
  for (const auto& row : rows) {
    const std::string& text = row.first;
    CAPTURE(text);
    const auto made = import_config('{' + text + '}');
    REQUIRE(made.has_value());
    REQUIRE(made->notes.size() == 1);
    CHECK(made->notes[0].find(row.second) != std::string::npos);
  }
}

TEST_CASE("listeners are what Go makes of them") {
  for (const auto& [given, listen] :
       std::vector<std::pair<std::string, std::string>>{{"", "0.0.0.0"},
                                                        {"localhost", "127.0.0.1"},
                                                        {" 10.0.0.1 ", "10.0.0.1"},
                                                        {"::", "[::]"}}) {
    CAPTURE(given);
    const auto made = import_config(R"({"masters":["a:1"],"listener":")" + given +
                                    R"(","httplistener":")" + given + "\"}");
    REQUIRE(made.has_value());
    const auto config = config::parse_config(made->toml, "imported");
    CHECK(to_string(config.dns.listen.at(0)) == listen + ":53");
    CHECK(to_string(config.dns.http_listen.at(0)) == listen + ":8123");
  }
}

TEST_CASE("what Mesos-DNS does not look at is no reason to refuse its file") {
  const auto made = import_config(R"({"masters":["a:1"],"externalon":false,"resolvers":["x"],
    "zoneResolvers":{"corp":["10.0.0.1"]},"refreshSeconds":"60","timeout":[],"ttl":604800,
    "SOAExpire":4294967295,"SOASerial":1,"File":"/c.json","soaminttl":null})");
  REQUIRE(made.has_value());
  const auto config = config::parse_config(made->toml, "imported");
  CHECK(config.dns.zone_upstreams.empty());
  CHECK(config.dns.ttl_seconds == 86400);
  CHECK(config.dns.soa.expire == 2147483647);
  for (const char* const key : {"ZoneResolvers", "RefreshSeconds", "Timeout", "TTL", "SOAExpire"}) {
    CAPTURE(std::string{key});
    CHECK(noted(*made, key));
  }
  CHECK(made->notes.size() == 5);
}

TEST_CASE("an upstream that is muster itself is left out") {
  const auto made = import_config(R"({"masters":["a:1"],"resolvers":["127.0.0.1","10.0.0.2"]})");
  REQUIRE(made.has_value());
  CHECK(config::parse_config(made->toml, "imported").dns.upstreams.size() == 1);
  CHECK(noted(*made, "Resolvers"));
}

TEST_CASE("a configuration is read however an editor has saved it") {
  const std::string plain = "{\n  \"masters\": [\"a:1\"],\n  \"domain\": \"corp\"\n}\n";
  const auto expected = import_config(plain);
  REQUIRE(expected.has_value());
  const auto with = [&](const std::string& from, const std::string& to) {
    std::string out = plain;
    for (std::size_t at = out.find(from); at != std::string::npos; at = out.find(from, at)) {
      out.replace(at, from.size(), to);
      at += to.size();
    }
    return out;
  };
  const std::vector<std::pair<std::string, std::string>> rows{
      {"a byte-order mark", "\xEF\xBB\xBF" + plain},
      {"blank lines", with("\n", "\n\n")},
      {"line ends of Windows", with("\n", "\r\n")},
      {"old line ends of the Mac", with("\n", "\r")},
      {"keys in capitals", with("masters", "MASTERS")},
      {"a comment and a last comma", "// ours\n" + with("\"corp\"", "\"corp\", /* */")},
  };
  for (const auto& [what, text] : rows) {
    CAPTURE(what);
    const auto made = import_config(text);
    REQUIRE_MESSAGE(made.has_value(), made.error());
    CHECK(made->toml == expected->toml);
  }
}

TEST_CASE("a mistake is said with file, line, key and cause") {
  for (const InvalidInput& row : invalid_files()) {
    CAPTURE(row.text);
    const auto made = import_config(row.text, {.name = "c.json"});
    REQUIRE_FALSE(made.has_value());
    CAPTURE(made.error());
    CHECK(made.error().starts_with(row.location));
  }
  const auto no_path = import_config("{\n\"zk\": \"zk://h1,h2\"}", {.name = "c.json"});
  REQUIRE_FALSE(no_path.has_value());
  CHECK(no_path.error().starts_with("c.json:2: Zk: "));
  CHECK(no_path.error().find("/mesos") != std::string::npos);
}

TEST_CASE("import errors match the golden file") {
  std::string errors;
  for (const auto& rows : {invalid_settings(), invalid_files()}) {
    for (const InvalidInput& row : rows) {
      const auto made = import_config(row.text, {.name = "c.json"});
      REQUIRE_FALSE(made.has_value());
      errors += made.error() + '\n';
    }
  }
  muster::testing::check_golden("import_errors", errors);
}

TEST_CASE("the configuration of DC/OS's DNS becomes what a node beside dcos-net needs") {
  const cli::ImportHints hints{.name = "dcos-dns.json",
                               .masters = {"10.0.0.1:5050", "10.0.0.2:5050"}};
  const auto made = import_config(R"({"upstream_resolvers": ["169.254.169.253", "10.0.0.2:5353"],
    "bind_interface": "spartan", "udp_port": 53, "tcp_port": 53, "bind_ip_blacklist": [],
    "forward_zones": {"Corp.example": ["1.1.1.1:53", "2.2.2.2"]}})",
                                  hints);
  REQUIRE_MESSAGE(made.has_value(), made.error());
  CAPTURE(made->toml);
  CHECK(made->notes.empty());
  CHECK(made->problem.empty());
  const auto config = config::parse_config(made->toml, "imported");
  CHECK(config.mesos.masters_text ==
        std::vector<std::string>{"http://10.0.0.1:5050", "http://10.0.0.2:5050"});
  CHECK(config.dns.listen.size() == 4);
  CHECK(to_string(config.dns.listen.at(3)) == "198.51.100.3:53");
  CHECK(config.dns.upstreams.size() == 2);
  CHECK(config.dns.zone_upstreams.at("corp.example").size() == 2);
  CHECK(config.dns.naming.ip_sources == std::vector{dns::IpSource::host, dns::IpSource::netinfo});
  CHECK(config.dns.recursion_from.front().to_string() == "9.0.0.0/8");

  // The pairs of DC/OS 1.10, on a master.
  const auto older = import_config(R"({"upstream_resolvers": ["8.8.8.8"], "udp_port": 53,
    "forward_zones": [["a.contoso.com", [["1.1.1.1", 53], ["2.2.2.2", 53]]]]})",
                                   hints);
  REQUIRE_MESSAGE(older.has_value(), older.error());
  const auto master = config::parse_config(older->toml, "imported");
  CHECK(master.dns.zone_upstreams.at("a.contoso.com").size() == 2);
  CHECK(to_string(master.dns.listen.at(0)) == "0.0.0.0:53");

  const auto alone = import_config(R"({"upstream_resolvers": ["8.8.8.8"]})");
  REQUIRE(alone.has_value());
  CHECK(noted(*alone, "masters"));
  CHECK_FALSE(alone->problem.empty());
}

TEST_SUITE_END();
