// Each key of the configuration, one by one: what it changes, what a reload says and does.

#include <algorithm>
#include <set>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "config/config.hpp"

namespace muster::daemon {
namespace {

struct Key {
  std::string path;
  std::string value;                    // not the default
  std::vector<std::string> needs = {};  // set before and after
};

// NOLINTNEXTLINE(readability-function-size): a row for each key
const std::vector<Key>& keys() {
  const std::vector<std::string> agent{"mesos.source=agent", "mesos.agent_username=u",
                                       "mesos.agent_password_file=/p", "mesos.agent_cert_file=/c",
                                       "mesos.agent_key_file=/k"};
  const std::vector<std::string> master{"mesos.username=u", "mesos.password_file=/p",
                                        "mesos.cert_file=/c", "mesos.key_file=/k"};
  const std::vector<std::string> marathon{"marathon.urls=http://a:8080", "marathon.username=u",
                                          "marathon.password_file=/p", "marathon.cert_file=/c",
                                          "marathon.key_file=/k"};
  const std::vector<std::string> zookeeper{"mesos.masters=zk://a/mesos"};
  const std::vector<std::string> edge{"edge.groups=external"};
  const std::vector<std::string> gossip{"gossip.enabled=true"};
  const std::vector<std::string> signing{"gossip.publishers=" + std::string(64, 'a') + "",
                                         "gossip.enabled=true"};
  static const std::vector<Key> all{
      {"vip", "[{name = \"db:1\", backends = [\"10.0.0.9:1\"]}]"},
      {"node.address", "10.0.0.1"},
      {"node.agent", "10.0.0.1:5052"},
      {"mesos.masters", "http://b:5050"},
      {"mesos.observer", "yes"},
      {"mesos.mode", "poll"},
      {"mesos.poll_interval", "9s"},
      {"mesos.zk_auth_file", "/f", zookeeper},
      {"mesos.https", "true", zookeeper},
      {"mesos.username", "other", master},
      {"mesos.password_file", "/other", master},
      {"mesos.token_file", "/f"},
      {"mesos.ca_file", "/f"},
      {"mesos.cert_file", "/other", master},
      {"mesos.key_file", "/other", master},
      {"mesos.source", "agent"},
      {"mesos.agent", "https://a:5051", agent},
      {"mesos.agent_username", "other", agent},
      {"mesos.agent_password_file", "/other", agent},
      {"mesos.agent_token_file", "/f", agent},
      {"mesos.agent_ca_file", "/f", agent},
      {"mesos.agent_cert_file", "/other", agent},
      {"mesos.agent_key_file", "/other", agent},
      {"marathon.urls", "http://b:8080", marathon},
      {"marathon.username", "other", marathon},
      {"marathon.password_file", "/other", marathon},
      {"marathon.token_file", "/f", marathon},
      {"marathon.ca_file", "/f", marathon},
      {"marathon.cert_file", "/other", marathon},
      {"marathon.key_file", "/other", marathon},
      {"edge.groups", "internal", edge},
      {"edge.strict", "true", edge},
      {"edge.unlabeled_apps", "true", edge},
      {"edge.http_port", "81", edge},
      {"edge.https_port", "444", edge},
      {"edge.health_port", "9092", edge},
      {"edge.app_id_port", "9093", edge},
      {"edge.ports", "20000-20010", edge},
      {"edge.address", "10.0.0.1", edge},
      {"edge.reserved_ports", "2222-2223", edge},
      {"edge.directory", "/d", edge},
      {"edge.sockets", "/s", edge},
      {"edge.certificates", "/c", edge},
      {"edge.acme_thumbprint", std::string(43, 'a'), edge},
      {"edge.additions", "/a", edge},
      {"network", "{port = 65000, dcos = {subnet = \"9.0.0.0/8\"}}"},
      {"dns.enabled", "false"},
      {"dns.listen", "127.0.0.2"},
      {"dns.workers", "2"},
      {"dns.domain", "cluster"},
      {"dns.ttl_seconds", "6"},
      {"dns.upstreams", "10.0.0.9"},
      {"dns.zones", "{\"corp.example\" = \"10.9.9.9\"}"},
      {"dns.upstream_ca_file", "/f"},
      {"dns.forward", "parallel"},
      {"dns.cache_megabytes", "1"},
      {"dns.rfc952", "true"},
      {"dns.srv_weight", "2"},
      {"dns.ip_sources", "host"},
      {"dns.public_address", "192.0.2.1"},
      {"dns.cluster_key", "key"},
      {"dns.cnames", "{\"a.mesos\" = \"b.mesos\"}"},
      {"dns.healthy_only", "true"},
      {"dns.recursion_from", "10.0.0.0/8"},
      {"dns.transfer_to", "10.0.0.0/8"},
      {"dns.notify", "10.0.0.9"},
      {"dns.rate_limit", "7"},
      {"dns.query_log", "7"},
      {"dns.http_listen", "10.0.0.1"},
      {"dns.enumerate", "false"},
      {"dns.soa.mname", "ns.example"},
      {"dns.soa.rname", "root.example"},
      {"dns.soa.refresh", "7"},
      {"dns.soa.retry", "7"},
      {"dns.soa.expire", "7"},
      {"dns.soa.minimum", "7"},
      {"gossip.enabled", "true"},
      {"gossip.listen", "10.0.0.1", gossip},
      {"gossip.advertise", "10.0.0.1", gossip},
      {"gossip.join", "10.0.0.2", gossip},
      {"gossip.key_file", "/f", gossip},
      {"gossip.insecure", "true", gossip},
      {"gossip.cluster", "other", gossip},
      {"gossip.publishers", std::string(64, 'b'), gossip},
      {"gossip.signing_key_file", "/f", signing},
      {"lb.enabled", "false"},
      {"lb.vip_range_v4", "12.0.0.0/8"},
      {"lb.vip_range_v6", "fd02::/64"},
      {"lb.driver", "nft"},
      {"lb.guard", "iptables"},
      {"lb.ipset_helper", "/run/other.sock"},
      {"lb.ipvs_scheduler", "rr"},
      {"lb.ipvs_drain", "1m"},
      {"lb.bpf_cgroup", "/sys/fs/cgroup/a"},
      {"lb.forward_accept", "true"},
      {"lb.namespace_folders", "[]"},
      {"lb.namespace_helper", "/run/other.sock"},
      {"metrics.listen", "127.0.0.1:1"},
      {"metrics.allowed_hosts", "node.example"},
      {"state.directory", "/s"},
      {"control.socket", "/run/other.sock"},
      {"log.level", "debug"},
      {"log.format", "json"},
  };
  return all;
}

Config with(std::vector<std::string> set) {
  return parse_config("mesos.masters = \"http://a:5050\"\n", "m.toml",
                      {.environment = {}, .set = std::move(set)});
}

TEST_CASE("every key is gone through here") {
  std::set<std::string> here;
  for (const Key& key : keys()) here.insert(key.path);
  std::set<std::string> known;
  for (const OptionHelp& option : config_options()) known.insert(option.path);
  CHECK(here == known);
}

TEST_CASE("a reload does with each key what the manual says, and says what it did") {
  for (const OptionHelp& option : config_options()) {
    CAPTURE(option.path);
    const auto key = std::ranges::find(keys(), option.path, &Key::path);
    REQUIRE(key != keys().end());
    const Config before = with(key->needs);
    std::vector<std::string> set = key->needs;
    set.push_back(key->path + '=' + key->value);
    const Config next = with(std::move(set));
    Config running = before;
    const ConfigChange change = take_live_options(running, next);
    CHECK(change.applied == (option.live ? option.path : ""));
    CHECK(change.later == (option.live ? "" : option.path));
    CHECK_FALSE(before == next);
    CHECK(running == (option.live ? next : before));
  }
}

TEST_CASE("a value of the wrong kind is refused with line and key, whichever key it is") {
  for (const OptionHelp& option : config_options()) {
    CAPTURE(option.path);
    std::string said = "(accepted)";
    try {
      (void)parse_config("\n" + option.path + " = 1979-05-27\n", "m.toml");
    } catch (const ConfigError& error) {
      said = error.what();
    }
    CHECK(said.starts_with("m.toml:2: " + option.path + ": "));
    CHECK(said.ends_with("1979-05-27"));
  }
}

}  // namespace
}  // namespace muster::daemon
