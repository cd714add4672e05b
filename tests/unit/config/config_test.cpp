#include "config/config.hpp"

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <set>
#include <string>
#include <unistd.h>
#include <vector>

#include <doctest/doctest.h>

#include "base/text.hpp"
#include "config/secrets.hpp"
#include "tests/support/golden.hpp"
#include "tests/support/test_folder.hpp"
#include "tests/unit/daemon/message_checks.hpp"

using namespace muster;
using namespace muster::config;

namespace {

std::string error_of(std::string_view text) {
  try {
    (void)parse_config(text, "m.toml");
  } catch (const ConfigError& error) {
    return error.what();
  }
  return "(accepted)";
}

struct InvalidConfig {
  std::string description;
  std::string text;
  std::string location;  // the start of the error: file, line and key
  std::vector<std::string> identifiers = {};
};

const std::vector<InvalidConfig> kInvalidConfigs{
    {"nothing at all", "", "m.toml: mesos.masters: "},
    {"not TOML", "[mesos\n", "m.toml:1: ", {"TOML"}},
    {"a section that does not exist",
     "[mesos]\nmasters=\"http://a:1\"\n[dsn]\n",
     "m.toml:3: dsn: ",
     {"\"dns\"",
      "vip, node, mesos, marathon, dns, gossip, lb, docker, edge, network, policy, bgp, metrics, "
      "state, "
      "control, self_test, log"}},
    {"a key that does not exist",
     "[mesos]\nmaster=\"http://a:1\"\n",
     "m.toml:2: mesos.master: ",
     {"\"masters\"", "[mesos]", "masters, observer"}},
    {"a VIP as a table", "[vip]\nname = \"db:1\"\n", "m.toml:1: vip: ", {"[[vip]]"}},
    {"a VIP without backends", "[[vip]]\nname = \"db:1\"\n", "m.toml:1: vip: ", {"backends"}},
    {"a VIP without a port",
     "[[vip]]\nname = \"db\"\nbackends = [\"10.0.0.9:1\"]\n",
     "m.toml:2: vip.name: ",
     {"65535"}},
    {"a VIP with an address for a name",
     "[[vip]]\nname = \"10.0.0.8:1\"\nbackends = [\"10.0.0.9:1\"]\n", "m.toml:2: vip.name: "},
    {"a backend without a port",
     "[[vip]]\nname = \"db:1\"\nbackends = [\"10.0.0.9\"]\n",
     "m.toml:3: vip.backends: ",
     {"\"10.0.0.9\""}},
    {"a backend that is the node itself",
     "[[vip]]\nname = \"db:1\"\nbackends = [\"127.0.0.1:1\"]\n",
     "m.toml:3: vip.backends: ",
     {"127.0.0.1:1"}},
    {"a VIP's key that does not exist",
     "[[vip]]\nname = \"db:1\"\nbackend = [\"10.0.0.9:1\"]\n",
     "m.toml:3: vip.backend: ",
     {"\"backends\""}},
    {"an SRV name with a port", "[[vip]]\nname = \"db:1\"\nbackends = \"srv:_db._tcp.example:1\"\n",
     "m.toml:3: vip.backends: "},
    {"a framework without a percentage",
     "[[vip]]\nname = \"web:80\"\nbackends = \"10.0.0.9:1\"\nframework = \"marathon\"\n",
     "m.toml:4: vip.framework: "},
    {"a percentage without a framework",
     "[[vip]]\nname = \"web:80\"\nbackends = \"10.0.0.9:1\"\ncanary_percent = 10\n",
     "m.toml:4: vip.canary_percent: "},
    {"a percentage above 100",
     "[[vip]]\nname = \"web:80\"\nbackends = \"10.0.0.9:1\"\nframework = "
     "\"marathon\"\ncanary_percent = 101\n",
     "m.toml:5: vip.canary_percent: "},
    {"an empty framework",
     "[[vip]]\nname = \"web:80\"\nbackends = \"10.0.0.9:1\"\nframework = \"\"\n",
     "m.toml:4: vip.framework: "},
    {"a label of another kind",
     "[[vip]]\nname = \"web:80\"\nbackends = \"10.0.0.9:1\"\nframework = "
     "\"marathon\"\ncanary_percent = 10\n[vip.labels]\nMUSTER_GROUP = \"a\"\n",
     "m.toml:7: vip.labels.MUSTER_GROUP: "},
    {"a misspelled label",
     "[[vip]]\nname = \"web:80\"\nbackends = \"10.0.0.9:1\"\nframework = "
     "\"marathon\"\ncanary_percent = 10\n[vip.labels]\nHAPROXY_GROUP = "
     "\"external\"\nHAPROXY_0_VHOTS = \"a\"\n",
     "m.toml:8: vip.labels.HAPROXY_0_VHOTS: "},
    {"a label for a second port",
     "[[vip]]\nname = \"web:80\"\nbackends = \"10.0.0.9:1\"\nframework = "
     "\"marathon\"\ncanary_percent = 10\n[vip.labels]\nHAPROXY_GROUP = "
     "\"external\"\nHAPROXY_1_VHOST = \"a\"\n",
     "m.toml:8: vip.labels.HAPROXY_1_VHOST: "},
    {"an invalid percentage of a route",
     "[[vip]]\nname = \"web:80\"\nbackends = \"10.0.0.9:1\"\nframework = "
     "\"marathon\"\ncanary_percent = 10\n[vip.labels]\nHAPROXY_GROUP = "
     "\"external\"\nHAPROXY_0_VHOST = \"a\"\nHAPROXY_0_CANARY_PERCENT = \"ten\"\n",
     "m.toml:9: vip.labels.HAPROXY_0_CANARY_PERCENT: "},
    {"labels without a group",
     "[[vip]]\nname = \"web:80\"\nbackends = \"10.0.0.9:1\"\nframework = "
     "\"marathon\"\ncanary_percent = 10\n[vip.labels]\nHAPROXY_0_VHOST = \"a\"\n",
     "m.toml:6: vip.labels: "},
    {"a joined route with TLS passthrough",
     "[[vip]]\nname = \"web:80\"\nbackends = \"10.0.0.9:1\"\nframework = "
     "\"marathon\"\ncanary_percent = 10\n[vip.labels]\nHAPROXY_GROUP = "
     "\"external\"\nHAPROXY_0_VHOST = \"a\"\nHAPROXY_0_SSL_PASSTHROUGH = \"true\"\n",
     "m.toml:6: vip.labels: "},
    {"two routes of one name",
     "[[vip]]\nname = \"web:80\"\nbackends = \"10.0.0.9:1\"\nlabels.HAPROXY_GROUP = "
     "\"external\"\n[[vip]]\nname = \"web:81\"\nbackends = \"10.0.0.9:1\"\nlabels.HAPROXY_GROUP = "
     "\"external\"\n",
     "m.toml:8: vip.labels: "},
    {"a VIP twice",
     "[[vip]]\nname = \"db:1\"\nbackends = \"10.0.0.9:1\"\n[[vip]]\nname = \"/db:1\"\n"
     "backends = \"10.0.0.8:1\"\n",
     "m.toml:4: vip: "},
    {"a backend among the VIPs",
     "[[vip]]\nname = \"db:1\"\nbackends = \"11.0.0.9:1\"\n[mesos]\nmasters = \"http://a:1\"\n",
     "m.toml: vip.backends: ",
     {"11.0.0.9:1", "11.0.0.0/8"}},
    {"a network without a subnet",
     "[network.dcos]\ndocker = true\n",
     "m.toml:1: network.dcos: ",
     {"subnet"}},
    {"a network that is no table",
     "[network]\nsubnet = \"9.0.0.0/8\"\n",
     "m.toml:2: network.subnet: ",
     {"\"9.0.0.0/8\""}},
    {"a network too small for two nodes",
     "[network.dcos]\nsubnet = \"9.0.0.0/24\"\n",
     "m.toml:2: network.dcos.subnet: ",
     {"/23"}},
    {"a network with bits behind its length", "[network.dcos]\nsubnet = \"9.0.0.1/8\"\n",
     "m.toml:2: network.dcos.subnet: "},
    {"an IPv6 network that is no /64",
     "[network.dcos]\nsubnet = \"9.0.0.0/8\"\nsubnet6 = \"fd01:b::/48\"\n",
     "m.toml:3: network.dcos.subnet6: ",
     {"/64"}},
    {"a network with a name that Docker has", "[network.bridge]\nsubnet = \"9.0.0.0/8\"\n",
     "m.toml:1: network.bridge: "},
    {"a wrong overlay state URL",
     "[network]\nadopt = \"http://leader.mesos:5050\"\n",
     "m.toml:2: network.adopt: ",
     {"/overlay-master/state"}},
    {"two networks that overlap",
     "[mesos]\nmasters = \"http://a:1\"\n[network.one]\nsubnet = \"9.0.0.0/8\"\n"
     "[network.two]\nsubnet = \"9.1.0.0/16\"\n",
     "m.toml: network.two.subnet: ",
     {"9.1.0.0/16", "network.one", "9.0.0.0/8"}},
    {"a network among the VIPs",
     "[mesos]\nmasters = \"http://a:1\"\n[network.one]\nsubnet = \"11.1.0.0/16\"\n",
     "m.toml: network.one.subnet: ",
     {"11.1.0.0/16", "lb.vip_range_v4", "11.0.0.0/8"}},
    {"a network with a name server in it",
     "[mesos]\nmasters = \"http://a:1\"\n[network.one]\nsubnet = \"10.0.0.0/8\"\n[dns]\n"
     "upstreams = [\"10.0.0.9\"]\n",
     "m.toml: network.one.subnet: ",
     {"10.0.0.0/8", "dns.upstreams", "10.0.0.9"}},
    {"text without quotation marks", "[mesos]\nmasters = [http://a:1]\n", "m.toml:2: ", {"TOML"}},
    {"YAML", "mesos:\n  masters: http://a:1\n", "m.toml:1: ", {"TOML", "key = value"}},
    {"a section in capitals", "[DNS]\n", "m.toml:1: DNS: ", {"\"dns\""}},
    {"the beginning of a key",
     "[mesos]\npassword = \"x\"\n",
     "m.toml:2: mesos.password: ",
     {"\"password_file\""}},
    {"a password in a master's URL",
     "[mesos]\nmasters = \"http://u:hunter2@a:5050\"\n",
     "m.toml:2: mesos.masters: ",
     {"\"http://***@a:5050\""}},
    {"a password in the agent's URL",
     "[mesos]\nmasters = \"http://a:1\"\nsource = \"agent\"\nagent = "
     "\"http://u:hunter2@a:5051\"\n",
     "m.toml:4: mesos.agent: ",
     {"\"http://***@a:5051\""}},
    {"itself as its upstream",
     "[mesos]\nmasters = \"http://a:1\"\n[dns]\nupstreams = [\"8.8.8.8\", \"127.0.0.1\"]\n",
     "m.toml: dns.upstreams: ",
     {"127.0.0.1:53"}},
    {"a key outside of its section",
     "masters = \"http://a:1\"\n",
     "m.toml:1: masters: ",
     {"[mesos]"}},
    {"a key in another section",
     "[dns]\nttl_seconds = 5\nipvs_drain = \"1m\"\n",
     "m.toml:3: dns.ipvs_drain: ",
     {"[lb]"}},
    {"a section that is no table", "mesos = 3\n", "m.toml:1: mesos: ", {"3"}},
    {"masters of the wrong type",
     "[mesos]\nmasters = 5050\n",
     "m.toml:2: mesos.masters: ",
     {"5050"}},
    {"one bad master in a list", "[mesos]\nmasters = [\n \"http://a:1\",\n \"b:2\"]\n",
     "m.toml:4: mesos.masters: "},
    {"who may observe",
     "[mesos]\nobserver = true\n",
     "m.toml:2: mesos.observer: ",
     {"\"auto\"", "\"yes\"", "\"no\"", "true"}},
    {"a name to join that is none", "[gossip]\njoin = [\"a b\"]\n", "m.toml:2: gossip.join: "},
    {"more host names to join than the daemon resolves",
     "[gossip]\njoin = ['a','b','c','d','e','f','g','h','i','j','k','l','m','n','o','p','q']\n",
     "m.toml:2: gossip.join: "},
    {"a port to join that is none", "[gossip]\njoin = [\"node1:99999\"]\n",
     "m.toml:2: gossip.join: "},
    {"an unreachable advertised address", "[gossip]\nadvertise = \"0.0.0.0\"\n",
     "m.toml:2: gossip.advertise: "},
    {"a cluster without a name", "[gossip]\ncluster = \"\"\n", "m.toml:2: gossip.cluster: "},
    {"a publisher's key that is none", "[gossip]\npublishers = [\"4cb5abf6\"]\n",
     "m.toml:2: gossip.publishers: "},
    {"two values where there can be one",
     "[gossip]\nlisten = [\"10.0.0.1\", \"10.0.0.2\"]\n",
     "m.toml:2: gossip.listen: ",
     {"[ '10.0.0.1', '10.0.0.2' ]"}},
    {"a link-local address, which has no interface here",
     "[gossip]\nlisten = \"fe80::1\"\n",
     "m.toml:2: gossip.listen: ",
     {"\"fe80::1\""}},
    {"the same of DNS", "[dns]\nlisten = [\"127.0.0.1\", \"[fe80::1]:53\"]\n",
     "m.toml:2: dns.listen: "},
    {"and of HTTP", "[metrics]\nlisten = \"[fe80::1]:61421\"\n", "m.toml:2: metrics.listen: "},
    {"no value where there must be one",
     "[gossip]\ncluster = []\n",
     "m.toml:2: gossip.cluster: ",
     {"[]"}},
    {"no address for the HTTP server", "[gossip]\n[metrics]\nlisten = []\n",
     "m.toml:3: metrics.listen: "},
    {"a signing key without publishers",
     "[gossip]\nsigning_key_file = \"/f\"\n",
     "m.toml: gossip: ",
     {"signing_key_file", "publishers"}},
    {"a non-observer without gossip",
     "[mesos]\nmasters = [\"http://10.0.0.1:5050\"]\nobserver = \"no\"\n",
     "m.toml: mesos.observer: ",
     {"[gossip]"}},
    {"an observer without masters", "[mesos]\nobserver = \"yes\"\n[gossip]\n",
     "m.toml: mesos.masters: "},
    {"a driver that there is not",
     "[lb]\ndriver = \"xdp\"\n",
     "m.toml:2: lb.driver: ",
     {"\"auto\"", "\"ipvs\"", "\"nft\"", "\"bpf\"", "\"xdp\""}},
    {"VIPs all over the internet",
     "[lb]\nvip_range_v4 = \"0.0.0.0/1\"\n",
     "m.toml:2: lb.vip_range_v4: ",
     {"/28"}},
    {"a range with bits behind its length", "[lb]\nvip_range_v4 = \"12.1.0.0/8\"\n",
     "m.toml:2: lb.vip_range_v4: "},
    {"a range of the other family",
     "[lb]\nvip_range_v6 = \"12.0.0.0/8\"\n",
     "m.toml:2: lb.vip_range_v6: ",
     {"/124"}},
    {"a scheduler that is no name", "[lb]\nipvs_scheduler = \"w l c\"\n",
     "m.toml:2: lb.ipvs_scheduler: "},
    {"a ZooKeeper URL with a password and no path",
     "[mesos]\nmasters = \"zk://u:hunter2@a:2181\"\n",
     "m.toml:2: mesos.masters: ",
     {"zk://***@a:2181", "/mesos"}},
    {"a master without a port",
     "[mesos]\nmasters = \"http://10.0.0.1\"\n",
     "m.toml:2: mesos.masters: ",
     {"\"http://10.0.0.1\""}},
    {"masters in one text",
     "[mesos]\nmasters = \"http://a:5050,http://b:5050\"\n",
     "m.toml:2: mesos.masters: ",
     {"http://a:5050,http://b:5050"}},
    {"an agent without a port",
     "[mesos]\nmasters = \"http://a:1\"\nsource = \"agent\"\nagent = \"http://a\"\n",
     "m.toml:4: mesos.agent: ",
     {"\"http://a\""}},
    {"a network with bits behind its length",
     "[dns]\ntransfer_to = \"10.0.0.1/8\"\n",
     "m.toml:2: dns.transfer_to: ",
     {"\"10.0.0.1/8\""}},
    {"direct return without clients",
     "[lb]\ndirect_return = true\n",
     "m.toml:2: lb.direct_return: ",
     {"lb.outside"}},
    {"direct return with IPVS",
     "[lb]\ndriver = \"ipvs\"\noutside = [\"192.0.2.0/24\"]\ndirect_return = true\n",
     "m.toml:4: lb.direct_return: ",
     {"lb.driver"}},
    {"a CNAME outside the cluster's zones",
     "[dns.cnames]\n\"a.example\" = \"b.mesos\"\n",
     "m.toml:2: dns.cnames.a.example: ",
     {"\"a.example\""}},
    {"one port twice",
     "[mesos]\nmasters = \"http://a:1\"\n[dns]\nhttp_listen = \"127.0.0.1:61421\"\n",
     "m.toml: metrics.listen: ",
     {"127.0.0.1:61421", "dns.http_listen"}},
    {"one port on all addresses and on one",
     "[mesos]\nmasters = \"http://a:1\"\n[metrics]\nlisten = [\"0.0.0.0:1\", \"10.0.0.1:1\"]\n",
     "m.toml: metrics.listen: ",
     {"0.0.0.0:1"}},
    {"one ingress port for HTTP and HTTPS",
     "[mesos]\nmasters = \"http://a:1\"\n[edge]\ngroups = \"*\"\nhttps_port = 80\n",
     "m.toml: edge.https_port: ",
     {"0.0.0.0:80", "edge.http_port"}},
    {"a port among the service ports",
     "[mesos]\nmasters = \"http://a:1\"\n[edge]\ngroups = \"*\"\nports = \"9000-9100\"\n",
     "m.toml: edge.ports: ",
     {"0.0.0.0:9090", "edge.health_port"}},
    {"two ZooKeepers", "[mesos]\nmasters = [\"zk://a/m\",\n \"zk://b/m\"]\n",
     "m.toml:3: mesos.masters: "},
    {"ZooKeeper and masters",
     "[mesos]\nmasters = [\"zk://a/m\", \"http://b:5050\"]\n",
     "m.toml: mesos.masters: ",
     {"zk://"}},
    {"two passwords of ZooKeeper",
     "[mesos]\nmasters = \"zk://u:p@a/m\"\nzk_auth_file = \"/f\"\n",
     "m.toml: mesos: ",
     {"zk://", "zk_auth_file"}},
    {"https without ZooKeeper",
     "[mesos]\nmasters = \"http://a:1\"\nhttps = true\n",
     "m.toml: mesos: ",
     {"https", "zk://"}},
    {"a certificate without key",
     "[mesos]\nmasters = \"http://a:1\"\ncert_file = \"/f\"\n",
     "m.toml: mesos: ",
     {"cert_file", "key_file"}},
    {"a source there is not",
     "[mesos]\nmasters = \"http://a:1\"\nsource = \"agents\"\n",
     "m.toml:3: mesos.source: ",
     {"\"master\"", "\"agent\""}},
    {"a user of the agent without password",
     "[mesos]\nmasters = \"http://a:1\"\nsource = \"agent\"\nagent_username = \"u\"\n",
     "m.toml: mesos: ",
     {"agent_username", "agent_password_file"}},
    {"a certificate for the agent without key",
     "[mesos]\nmasters = \"http://a:1\"\nsource = \"agent\"\nagent_cert_file = \"/f\"\n",
     "m.toml: mesos: ",
     {"agent_cert_file", "agent_key_file"}},
    {"mode",
     "[mesos]\nmode = \"pull\"\n",
     "m.toml:2: mesos.mode: ",
     {"\"stream\"", "\"poll\"", "\"pull\""}},
    {"a duration without unit", "[mesos]\npoll_interval = 5\n", "m.toml:2: mesos.poll_interval: "},
    {"a duration out of range",
     "[mesos]\npoll_interval = \"1ms\"\n",
     "m.toml:2: mesos.poll_interval: ",
     {"\"1s\"", "\"1h\"", "\"1ms\""}},
    {"two addresses of a family",
     "[node]\naddress = [\"10.0.0.1\", \"10.0.0.2\"]\n",
     "m.toml:2: node.address: ",
     {"\"10.0.0.2\""}},
    {"workers", "[dns]\nworkers = 0\n", "m.toml:2: dns.workers: ", {"64", "0"}},
    {"listen", "[dns]\nlisten = \"localhost\"\n", "m.toml:2: dns.listen: "},
    {"domain", "[dns]\ndomain = \"a..b\"\n", "m.toml:2: dns.domain: ", {"\"a..b\""}},
    {"a forward zone's upstream", "[dns.zones]\n\"corp.example\" = \"ns1\"\n",
     "m.toml:2: dns.zones.corp.example: "},
    {"an upstream's name without TLS",
     "[dns]\nupstreams = \"9.9.9.9#dns.quad9.net\"\n",
     "m.toml:2: dns.upstreams: ",
     {"\"9.9.9.9#dns.quad9.net\""}},
    {"driver", "[lb]\ndriver = \"ipvs9\"\n", "m.toml:2: lb.driver: ", {"\"ipvs9\""}},
    {"enabled", "[lb]\nenabled = \"yes\"\n", "m.toml:2: lb.enabled: ", {"\"yes\""}},
    {"level",
     "[log]\nlevel = \"loud\"\n",
     "m.toml:2: log.level: ",
     {"\"debug\"", "\"warning\"", "\"loud\""}},
    {"half of the credentials",
     "[mesos]\nmasters=\"http://a:1\"\nusername=\"u\"\n",
     "m.toml: mesos: ",
     {"username", "password_file"}},
};

std::string override_error(const Overrides& overrides) {
  try {
    (void)parse_config("[mesos]\nmasters = \"http://a:1\"\n", "m.toml", overrides);
  } catch (const ConfigError& error) {
    return error.what();
  }
  return "(accepted)";
}

}  // namespace

TEST_SUITE_BEGIN("config");

TEST_CASE("a wrong configuration is refused with file, line, key and what was expected") {
  CHECK(error_of("[mesos]\nmasters = \"http://10.0.0.1:5050\"\n") == "(accepted)");
  CHECK(error_of("[gossip]\nlisten = [\"10.0.0.1\"]\n") == "(accepted)");
  for (const InvalidConfig& row : kInvalidConfigs) {
    CAPTURE(row.description);
    const std::string error = error_of(row.text);
    REQUIRE(error.substr(0, row.location.size()) == row.location);
    testing::check_mentions(error.substr(row.location.size()), row.identifiers);
  }
}

TEST_CASE("configuration errors and warnings match the golden file") {
  std::string report;
  for (const InvalidConfig& row : kInvalidConfigs) {
    report += row.text + "=> " + error_of(row.text) + "\n\n";
  }
  for (const std::string setting :
       {"dns.workers=99", "dns.worker=1", "dns.workers", "dns.zones={\"a b\" = \"10.0.0.1\"}"}) {
    report += "--set " + setting + "\n=> " + override_error({.environment = {}, .set = {setting}}) +
              "\n\n";
  }
  for (const std::string variable : {"MUSTER_DNS_WORKERS", "MUSTER_DNS_WORKER"}) {
    report += variable + "=none\n=> " +
              override_error({.environment = {{variable, "none"}}, .set = {}}) + "\n\n";
  }
  for (const std::string text :
       {"dns.listen = []\n", "dns.ip_sources = []\n", "dns.upstreams = [\"0.0.0.0\"]\n",
        "dns.upstreams = [\"fe80::1\"]\n", "dns.enabled = false\ndns.http_listen = \"10.0.0.1\"\n",
        "gossip.join = \"master.mesos\"\n"}) {
    const auto warnings =
        parse_config("mesos.masters = \"http://a:1\"\n" + text, "m.toml").warnings;
    REQUIRE(warnings.size() == 1);
    report += text + "=> warning: " + warnings.front() + '\n' + '\n';
  }
  testing::check_golden("config_errors", report);
}

TEST_CASE("--set with a known key and no value asks for the value") {
  testing::check_mentions(override_error({.environment = {}, .set = {"dns.worker"}}),
                          {"dns.workers?"});
  const std::string error = override_error({.environment = {}, .set = {"dns.workers"}});
  testing::check_mentions(error, {"dns.workers=VALUE"});
  CHECK(error.find("dns.workers?") == std::string::npos);
}

TEST_CASE("host bits are reported only for a network that has them") {
  for (const std::string text :
       {"network.a.subnet = \"9.0.0.1/8\"", "network.a.subnet6 = \"fd01:b::1/64\"",
        "lb.vip_range_v4 = \"12.1.0.0/8\"", "lb.vip_range_v6 = \"fd01:c::1/64\""}) {
    testing::check_mentions(error_of(text), {text.substr(0, text.find(' ')), "host bits"});
  }
  for (const std::string text :
       {"network.a.subnet = \"9.0.0.0/24\"", "network.a.subnet = \"9.0.0.0/33\"",
        "lb.vip_range_v4 = \"12.0.0.0/30\""}) {
    const std::string error = error_of(text);
    testing::check_mentions(error, {text.substr(0, text.find(' ')), "/8 to /"});
    CHECK(error.find("host bits") == std::string::npos);
  }
}

TEST_CASE("log.level accepts both warn and warning") {
  for (const std::string level : {"debug", "info", "warn", "warning", "error"}) {
    CHECK(parse_config("[gossip]\n[log]\nlevel = \"" + level + "\"\n", "m.toml").log.level ==
          level);
  }
}

TEST_CASE("defaults are what the manual says, and values arrive") {
  const Config config = parse_config(R"(
[node]
address = ["10.0.0.1", "fd01::1"]
[mesos]
masters = ["http://10.0.0.1:5050", "https://m2:5050"]
mode = "poll"
poll_interval = "10s"
[dns]
listen = ["127.0.0.1", "[::1]:5353"]
upstreams = []
[dns.zones]
"corp.example" = ["10.9.9.9", "10.9.9.10:5300", "tls://[fd01::9]#ns.corp.example"]
[metrics]
listen = ["127.0.0.1:61421", "10.0.0.1:61421"]
[state]
directory = ""
)",
                                     "m.toml");
  CHECK(config.node.v4->to_string() == "10.0.0.1");
  CHECK(config.node.v6->to_string() == "fd01::1");
  CHECK(config.mesos.masters.size() == 2);
  CHECK(config.mesos.mode == mesos::ObserverOptions::Mode::poll);
  CHECK(config.mesos.poll_interval == std::chrono::seconds{10});
  REQUIRE(config.dns.listen.size() == 2);
  CHECK(to_string(config.dns.listen[0]) == "127.0.0.1:53");
  CHECK(to_string(config.dns.listen[1]) == "[::1]:5353");
  REQUIRE_FALSE(config.dns.use_system_upstreams);
  CHECK(config.dns.upstreams.empty());
  CHECK(to_string(config.dns.zone_upstreams.at("corp.example")[1]) == "10.9.9.10:5300");
  CHECK(to_string(config.dns.zone_upstreams.at("corp.example")[2]) ==
        "tls://[fd01::9]:853#ns.corp.example");
  REQUIRE(config.metrics.listen.size() == 2);
  CHECK(to_string(config.metrics.listen[1]) == "10.0.0.1:61421");
  CHECK(config.state.directory.empty());

  const Config least = parse_config("[mesos]\nmasters = \"http://10.0.0.1:5050\"\n", "m.toml");
  CHECK_FALSE(least.mesos.mode == mesos::ObserverOptions::Mode::poll);
  CHECK(least.dns.use_system_upstreams);
  REQUIRE(least.dns.listen.size() == 1);
  CHECK(to_string(least.dns.listen[0]) == "127.0.0.1:53");
  CHECK(least.state.directory == "/var/lib/muster");
  REQUIRE(least.metrics.listen.size() == 1);
  CHECK(to_string(least.metrics.listen[0]) == "127.0.0.1:61421");
}

TEST_CASE("VIPs for what runs outside of Mesos arrive") {
  const Config config = parse_config(
      "[mesos]\nmasters = \"http://10.0.0.1:5050\"\n"
      "[[vip]]\nname = \"db:5432\"\nbackends = [\"10.0.0.9:5432\", \"10.0.0.8:5432\", "
      "\"10.0.0.9:5432\"]\n"
      "[[vip]]\nname = \"log:514\"\nprotocol = \"udp\"\npolicy = \"round_robin\"\nbackends = "
      "\"[fd00::9]:514\"\n",
      "m.toml");
  REQUIRE(config.vips.size() == 2);
  CHECK(std::get<VipName>(config.vips[0].vip.host).str() == "db.external");
  CHECK(config.vips[0].backends.size() == 2);
  CHECK(config.vips[1].vip.protocol == Protocol::udp);
  CHECK(config.vips[1].vip.policy.spread == VipPolicy::Spread::round_robin);
}

TEST_CASE("as many upstreams as are served may be named, over all zones, and no more") {
  const auto zones = [](int count) {
    std::string text = "[mesos]\nmasters = \"http://a:1\"\n[dns.zones]\n";
    for (int i = 0; i < count; ++i) {
      const std::string number = std::to_string(i);
      text += "\"z" + number +
              ".example\" = [\"10.9.9.9\", \"10.1.0.1:" + std::to_string(1000 + i) + "\"]\n";
    }
    return text;
  };
  CHECK(error_of(zones(255)) == "(accepted)");
  testing::check_mentions(error_of(zones(256)), {"m.toml: dns.zones: ", "256", "257"});
}

TEST_CASE("as many folders may name namespaces as muster-netns takes") {
  const auto folders = [](int count) {
    std::string text = "[mesos]\nmasters = \"http://a:1\"\n[lb]\nnamespace_folders = [";
    for (int i = 0; i < count; ++i) text += "\"/run/n" + std::to_string(i) + "\",";
    return text + "]\n";
  };
  CHECK(error_of(folders(16)) == "(accepted)");
  testing::check_mentions(error_of(folders(17)), {"m.toml:4: lb.namespace_folders: ", " 16"});
}

TEST_CASE("a zk:// URL is kept without its password, which is kept apart") {
  const Config config = parse_config(
      "[mesos]\nmasters = \"zk://mesos:s3:cret@10.0.0.1,zk2:2182/mesos\"\nhttps = true\n",
      "m.toml");
  CHECK(config.mesos.masters.empty());
  CHECK(to_string(*config.mesos.zookeeper) == "zk://10.0.0.1:2181,zk2:2182/mesos");
  CHECK(config.mesos.zookeeper->auth == "mesos:s3:cret");
  CHECK(config.mesos.zookeeper_https);
  const Config file = parse_config(
      "[mesos]\nmasters = \"zk://a/mesos\"\nzk_auth_file = \"/etc/muster/zk\"\n"
      "cert_file = \"/c\"\nkey_file = \"/k\"\n",
      "m.toml");
  CHECK(file.mesos.zookeeper->auth.empty());
  CHECK(file.mesos.zookeeper_auth_file == "/etc/muster/zk");
  CHECK(file.mesos.access.cert_file == "/c");
  CHECK(file.mesos.access.key_file == "/k");
}

TEST_CASE("files with secrets must be out of others' reach") {
  namespace fs = std::filesystem;
  const testing::TestFolder folder;
  const fs::path path = folder.path() / "muster.toml";
  const auto load_with = [&](unsigned mode, const char* text) {
    std::ofstream{path} << text;
    fs::permissions(path, static_cast<fs::perms>(mode));
    try {
      load_config(path, {});
    } catch (const ConfigError& error) {
      return std::string{error.what()};
    }
    return std::string{"(accepted)"};
  };
  const char* const secret = "[mesos]\nmasters = \"zk://u:hunter2@a/m\"\n";
  // As TOML writes what stands in quotation marks: the text is not the password.
  const char* const escaped = "[mesos]\nmasters = [\"zk://u:hunter2\\\"\\u00e9@a/m\"]\n";
  const char* const open = "[mesos]\nmasters = \"zk://a/m\"\n";
  for (const unsigned mode : {0600U, 0640U, 0400U, 0440U}) {
    CAPTURE(mode);
    CHECK(load_with(mode, secret) == "(accepted)");
    CHECK(load_with(mode, escaped) == "(accepted)");
    CHECK(is_private(path));
  }
  for (const unsigned mode : {0644U, 0604U, 0602U, 0660U, 0620U, 0601U}) {
    CAPTURE(mode);
    const std::string error = load_with(mode, secret);
    testing::check_mentions(error, {path.string(), "mesos.zk_auth_file", "chmod 640"});
    CHECK(error.find("hunter2") == std::string::npos);
    testing::check_mentions(load_with(mode, escaped), {"mesos.zk_auth_file", "chmod 640"});
    CHECK_FALSE(is_private(path));
    CHECK(load_with(mode, open) == "(accepted)");
  }
  CHECK_FALSE(is_private(folder.path() / "none"));
}

TEST_CASE("gossip is on where it is spoken of, and then others may ask the master") {
  CHECK_FALSE(parse_config("[mesos]\nmasters = \"http://a:1\"\n", "m.toml").gossip.enabled);
  const Config config = parse_config(
      "[gossip]\njoin = [\"10.0.0.1\", \"node2.example\", \"[fd00::1]:7\", \"n3:9\"]\nlisten = "
      "\"10.0.0.9\"\n",
      "m.toml");
  CHECK(config.gossip.enabled);
  CHECK(config.mesos.masters.empty());
  const std::vector<std::string> join{"10.0.0.1:61420", "node2.example:61420", "[fd00::1]:7",
                                      "n3:9"};
  CHECK(config.gossip.join == join);
  REQUIRE(config.gossip.listen);
  CHECK(to_string(*config.gossip.listen) == "10.0.0.9:61420");
  const Config off =
      parse_config("[mesos]\nmasters = \"http://a:1\"\n[gossip]\nenabled = false\n", "m.toml");
  CHECK_FALSE(off.gossip.enabled);
}

TEST_CASE("the environment goes over the file, and the command line over both") {
  const std::string_view file =
      "[mesos]\nmasters = \"http://a:1\"\n[dns]\nttl_seconds = 7\nworkers = 2\n";
  Overrides overrides;
  overrides.environment = {{"MUSTER_DNS_TTL_SECONDS", "8"},
                           {"MUSTER_DNS_WORKERS", "3"},
                           {"MUSTER_MESOS_POLL_INTERVAL", "9s"},
                           {"MUSTER_DNS_SOA_REFRESH", "11"},
                           {"MUSTER_GOSSIP_JOIN", "[\"10.0.0.1\", \"10.0.0.2\"]"},
                           {"MUSTER_SEED", "5"}};
  overrides.set = {"dns.ttl_seconds=10", "dns.listen=127.0.0.2",
                   "dns.zones={\"corp.example\" = \"10.9.9.9\"}"};
  const Config config = parse_config(file, "m.toml", overrides);
  CHECK(config.dns.ttl_seconds == 10);
  CHECK(config.dns.workers == 3);
  CHECK(config.dns.soa.refresh == 11);
  CHECK(config.mesos.poll_interval == std::chrono::seconds{9});
  CHECK(config.gossip.join == std::vector<std::string>{"10.0.0.1:61420", "10.0.0.2:61420"});
  CHECK(to_string(config.dns.listen.at(0)) == "127.0.0.2:53");
  CHECK(to_string(config.dns.zone_upstreams.at("corp.example").at(0)) == "10.9.9.9:53");
}

TEST_CASE("what is wrong outside of the file is said with the place that it came from") {
  const auto check = [](const Overrides& overrides, const std::string& origin,
                        const std::vector<std::string>& identifiers) {
    const std::string error = override_error(overrides);
    REQUIRE(error.substr(0, origin.size()) == origin);
    testing::check_mentions(error.substr(origin.size()), identifiers);
  };
  check({.environment = {{"MUSTER_DNS_WORKERS", "none"}}, .set = {}},
        "MUSTER_DNS_WORKERS: dns.workers: ", {"64", "\"none\""});
  check({.environment = {{"MUSTER_DNS_WORKER", "1"}}, .set = {}},
        "MUSTER_DNS_WORKER: ", {"MUSTER_DNS_WORKERS"});
  check({.environment = {}, .set = {"dns.workers=99"}}, "--set: dns.workers: ", {"64", "99"});
  check({.environment = {}, .set = {"dns.worker=1"}}, "--set dns.worker=1: ", {"dns.workers"});
  check({.environment = {}, .set = {"dns.workers"}}, "--set dns.workers: ", {});
  check({.environment = {}, .set = {"dns.zones={\"a b\" = \"10.0.0.1\"}"}},
        "--set: dns.zones.a b: ", {});
}

TEST_CASE("what is printed as in force reads back as the same, without passwords") {
  const testing::TestFolder folder;
  const auto path = folder.path() / "muster.toml";
  const auto write = [&](const std::string& text) { std::ofstream{path} << text; };
  write("[mesos]\nmasters = [\"http://a:1\"]\n[dns]\nworkers = 2\n[dns.soa]\nretry = 4\n");
  Overrides overrides;
  overrides.environment = {{"MUSTER_LOG_LEVEL", "debug"}};
  const std::string first = print_config(path, overrides);
  write("[mesos]\nmasters = \"zk://me:sec/r@et@a,b/mesos\"\n");
  const std::string secret = print_config(path, {});
  CHECK(secret.find("masters = 'zk://***@a,b/mesos'") != std::string::npos);
  CHECK(secret.find("et@a") == std::string::npos);
  write("[mesos]\nmasters = [\"zk://me:hun\\\"ter'2@a/mesos\"]\n");
  const std::string quoted = print_config(path, {});
  CHECK(quoted.find("zk://***@a/mesos") != std::string::npos);
  CHECK(quoted.find("hun") == std::string::npos);
  CHECK(first.find("\nworkers = 2\n") != std::string::npos);
  CHECK(first.find("\n# ttl_seconds = 5\n") != std::string::npos);
  CHECK(first.find("level = 'debug'  # MUSTER_LOG_LEVEL\n") != std::string::npos);
  write(first);
  const Config config = load_config(path, {});
  CHECK(config.log.level == "debug");
  CHECK(config.dns.soa.retry == 4);
  CHECK_FALSE(config.gossip.enabled);
}

TEST_CASE("a new configuration is taken over as far as it can be, and the rest is named") {
  const auto with = [](const std::string& rest) {
    return parse_config("[mesos]\nmasters = \"http://a:1\"\n" + rest, "m.toml");
  };
  Config config = with("[dns]\nworkers = 2\nupstreams = [\"10.0.0.1\"]\nrate_limit = 5\n");
  const Config next = with(
      "[dns]\nworkers = 3\nupstreams = [\"tls://10.0.0.2\"]\nupstream_ca_file = \"/ca.pem\"\n"
      "[log]\nlevel = \"debug\"\n");
  const std::string change = apply_reloadable_keys(config, next);
  CHECK(change == "dns.upstreams, dns.upstream_ca_file, dns.rate_limit, log.level");
  CHECK(join(keys_needing_restart(config, next)) == "dns.workers");
  CHECK(to_string(config.dns.upstreams.at(0)) == "tls://10.0.0.2:853");
  CHECK(config.dns.upstream_ca_file == "/ca.pem");
  CHECK(config.dns.rate_limit == 0);
  CHECK(config.dns.workers == 2);
  CHECK(config.log.level == "debug");
  // What waits for the next start is named again, what is applied is not.
  const std::string again = apply_reloadable_keys(config, next);
  CHECK(again.empty());
  CHECK(join(keys_needing_restart(config, next)) == "dns.workers");
}

TEST_CASE("every option has a meaning, a default and one place") {
  const auto options = config_options();
  CHECK(options.size() > 50);
  std::set<std::string> paths;
  for (const OptionHelp& option : options) {
    CAPTURE(option.path);
    CHECK(paths.insert(option.path).second);
    CHECK_FALSE(option.meaning.empty());
    CHECK_FALSE(option.fallback.empty());
  }
  CHECK(paths.contains("dns.soa.mname"));
  CHECK(paths.contains("dns.zones"));
}

TEST_SUITE_END();
