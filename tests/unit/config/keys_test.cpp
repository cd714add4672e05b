// Tests every configuration key: the field that it sets, and the effect of a reload.

#include <algorithm>
#include <array>
#include <set>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "base/text.hpp"
#include "config/config.hpp"

namespace muster::config {
namespace {

#define FIELD(name) [](const Config& a, const Config& b) { return a.name == b.name; }

struct Key {
  std::string path;
  bool (*same_field)(const Config&, const Config&);
  std::string value;                       // not the default
  std::vector<std::string> required = {};  // other keys that must be set
};

// NOLINTNEXTLINE(readability-function-size): a row for each key
const std::vector<Key>& keys() {
  const std::vector<std::string> agent{"mesos.source=agent", "mesos.agent_username=u",
                                       "mesos.agent_password_file=/p", "mesos.agent_cert_file=/c",
                                       "mesos.agent_key_file=/k"};
  const std::vector<std::string> master{"mesos.username=u", "mesos.password_file=/p",
                                        "mesos.cert_file=/c", "mesos.key_file=/k",
                                        "mesos.masters=https://a:5050"};
  const std::vector<std::string> marathon{"marathon.urls=https://a:8080", "marathon.username=u",
                                          "marathon.password_file=/p", "marathon.cert_file=/c",
                                          "marathon.key_file=/k"};
  const std::vector<std::string> zookeeper{"mesos.masters=zk://a/mesos"};
  const std::vector<std::string> edge{"edge.groups=external"};
  const std::vector<std::string> gossip{"gossip.enabled=true"};
  const std::vector<std::string> signing{"gossip.publishers=" + std::string(64, 'a') + "",
                                         "gossip.enabled=true"};
  static const std::vector<Key> all{
      {"vip", FIELD(vips), "[{name = \"db:1\", backends = [\"10.0.0.9:1\"]}]"},
      {"node.address", FIELD(node.v4), "10.0.0.1"},
      {"node.agent", FIELD(node.agent), "10.0.0.1:5052"},
      {"mesos.masters", FIELD(mesos.masters), "http://b:5050"},
      {"mesos.observer", FIELD(mesos.observer), "yes"},
      {"mesos.mode", FIELD(mesos.mode), "poll"},
      {"mesos.poll_interval", FIELD(mesos.poll_interval), "9s"},
      {"mesos.zk_auth_file", FIELD(mesos.zookeeper_auth_file), "/f", zookeeper},
      {"mesos.https", FIELD(mesos.zookeeper_https), "true", zookeeper},
      {"mesos.username", FIELD(mesos.access.basic_user), "other", master},
      {"mesos.password_file", FIELD(mesos.access.secret_file), "/other", master},
      {"mesos.token_file", FIELD(mesos.access.token_file), "/f"},
      {"mesos.ca_file", FIELD(mesos.access.ca_file), "/f"},
      {"mesos.cert_file", FIELD(mesos.access.cert_file), "/other", master},
      {"mesos.key_file", FIELD(mesos.access.key_file), "/other", master},
      {"mesos.source", FIELD(mesos.source_is_agent), "agent"},
      {"mesos.agent", FIELD(mesos.agent), "https://a:5051", agent},
      {"mesos.agent_username", FIELD(mesos.agent_access.basic_user), "other", agent},
      {"mesos.agent_password_file", FIELD(mesos.agent_access.secret_file), "/other", agent},
      {"mesos.agent_token_file", FIELD(mesos.agent_access.token_file), "/f", agent},
      {"mesos.agent_ca_file", FIELD(mesos.agent_access.ca_file), "/f", agent},
      {"mesos.agent_cert_file", FIELD(mesos.agent_access.cert_file), "/other", agent},
      {"mesos.agent_key_file", FIELD(mesos.agent_access.key_file), "/other", agent},
      {"marathon.urls", FIELD(marathon.urls), "https://b:8080", marathon},
      {"marathon.username", FIELD(marathon.access.basic_user), "other", marathon},
      {"marathon.password_file", FIELD(marathon.access.secret_file), "/other", marathon},
      {"marathon.token_file", FIELD(marathon.access.token_file), "/f", marathon},
      {"marathon.ca_file", FIELD(marathon.access.ca_file), "/f", marathon},
      {"marathon.cert_file", FIELD(marathon.access.cert_file), "/other", marathon},
      {"marathon.key_file", FIELD(marathon.access.key_file), "/other", marathon},
      {"edge.groups", FIELD(edge.scope.groups), "internal", edge},
      {"edge.strict", FIELD(edge.scope.strict), "true", edge},
      {"edge.unlabeled_apps", FIELD(edge.scope.unlabeled), "true", edge},
      {"edge.domains", FIELD(edge.scope.domains), R"({"example.org" = "/shop"})", edge},
      {"edge.empty_app_timeout", FIELD(edge.scope.empty_app_timeout), "1m", edge},
      {"edge.unfiltered_passthrough", FIELD(edge.settings.unfiltered_passthrough), "true", edge},
      {"edge.http_port", FIELD(edge.settings.http), "81", edge},
      {"edge.https_port", FIELD(edge.settings.https), "444", edge},
      {"edge.health_port", FIELD(edge.health_port), "9092", edge},
      {"edge.app_id_port", FIELD(edge.settings.app_ids), "9093", edge},
      {"edge.ports", FIELD(edge.settings.ports), "20000-20010", edge},
      {"edge.address", FIELD(edge.settings.addresses), "10.0.0.1", edge},
      {"edge.reserved_ports", FIELD(edge.settings.reserved_ports), "2222-2223", edge},
      {"edge.internal_networks", FIELD(edge.settings.trust.internal_networks), "10.0.0.0/8", edge},
      {"edge.trusted_proxies", FIELD(edge.settings.trust.trusted_proxies), "10.0.0.0/29", edge},
      {"edge.directory", FIELD(edge.settings.directory), "/d", edge},
      {"edge.sockets", FIELD(edge.master_socket), "/s", edge},
      {"edge.certificates", FIELD(edge.crt_list), "/c", edge},
      {"edge.acme_thumbprint", FIELD(edge.settings.acme_thumbprint), std::string(43, 'a'), edge},
      {"edge.additions", FIELD(edge.additions), "/a", edge},
      {"network", FIELD(networks),
       "{port = 65000, direct = \"routed\", dcos = {subnet = \"9.0.0.0/8\"}}"},
      {"policy.mode", FIELD(policy.mode), "audit"},
      {"policy.always", FIELD(policy.always), "10.0.0.0/29"},
      {"policy.default_deny", FIELD(policy.default_deny), "true"},
      {"policy.egress_deny", FIELD(policy.egress_deny), "10.0.0.0/29:8080"},
      {"dns.enabled", FIELD(dns.enabled), "false"},
      {"dns.listen", FIELD(dns.listen), "127.0.0.2"},
      {"dns.workers", FIELD(dns.workers), "2"},
      {"dns.domain", FIELD(dns.domain), "cluster"},
      {"dns.ttl_seconds", FIELD(dns.ttl_seconds), "6"},
      {"dns.upstreams", FIELD(dns.upstreams), "10.0.0.9"},
      {"dns.zones", FIELD(dns.zone_upstreams), "{\"corp.example\" = \"10.9.9.9\"}"},
      {"dns.upstream_ca_file", FIELD(dns.upstream_ca_file), "/f"},
      {"dns.forward", FIELD(dns.parallel_upstreams), "parallel"},
      {"dns.cache_megabytes", FIELD(dns.cache_octets), "1"},
      {"dns.rfc952", FIELD(dns.naming.rfc952), "true"},
      {"dns.srv_weight", FIELD(dns.naming.srv_weight), "2"},
      {"dns.ip_sources", FIELD(dns.naming.ip_sources), "host"},
      {"dns.public_address", FIELD(dns.public_addresses), "192.0.2.1"},
      {"dns.cluster_key", FIELD(dns.cluster_key), "key"},
      {"dns.cnames", FIELD(dns.cnames), "{\"a.mesos\" = \"b.mesos\"}"},
      {"dns.healthy_only", FIELD(dns.healthy_only), "true"},
      {"dns.recursion_from", FIELD(dns.recursion_from), "10.0.0.0/8"},
      {"dns.transfer_to", FIELD(dns.transfer_to), "10.0.0.0/8"},
      {"dns.notify", FIELD(dns.notify), "10.0.0.9"},
      {"dns.rate_limit", FIELD(dns.rate_limit), "7"},
      {"dns.query_log", FIELD(dns.query_log), "7"},
      {"dns.http_listen", FIELD(dns.http_listen), "10.0.0.1"},
      {"dns.bypass_conntrack", FIELD(dns.bypass_conntrack), "true"},
      {"dns.monitor_resolver", FIELD(dns.monitor_resolver), "true"},
      {"dns.enumerate", FIELD(dns.enumerate), "false"},
      {"dns.soa.mname", FIELD(dns.soa_mname), "ns.example"},
      {"dns.soa.rname", FIELD(dns.soa_rname), "root.example"},
      {"dns.soa.refresh", FIELD(dns.soa.refresh), "7"},
      {"dns.soa.retry", FIELD(dns.soa.retry), "7"},
      {"dns.soa.expire", FIELD(dns.soa.expire), "7"},
      {"dns.soa.minimum", FIELD(dns.soa.minimum), "7"},
      {"gossip.enabled", FIELD(gossip.enabled), "true"},
      {"gossip.listen", FIELD(gossip.listen), "10.0.0.1", gossip},
      {"gossip.advertise", FIELD(gossip.advertise), "10.0.0.1", gossip},
      {"gossip.join", FIELD(gossip.join), "10.0.0.2", gossip},
      {"gossip.key_file", FIELD(gossip.key_file), "/f", gossip},
      {"gossip.insecure", FIELD(gossip.insecure), "true", gossip},
      {"gossip.cluster", FIELD(gossip.cluster), "other", gossip},
      {"gossip.publishers", FIELD(gossip.publishers), std::string(64, 'b'), gossip},
      {"gossip.signing_key_file", FIELD(gossip.signing_key_file), "/f", signing},
      {"lb.enabled", FIELD(lb.enabled), "false"},
      {"lb.vip_range_v4", FIELD(lb.vip_range_v4), "12.0.0.0/8"},
      {"lb.vip_range_v6", FIELD(lb.vip_range_v6), "fd02::/64"},
      {"lb.driver", FIELD(lb.driver), "nft"},
      {"lb.guard", FIELD(lb.guard), "iptables"},
      {"lb.ipset_helper", FIELD(lb.ipset_helper), "/run/other.sock"},
      {"lb.algorithm", FIELD(lb.policy), "least_connections"},
      {"lb.ipvs_scheduler", FIELD(lb.ipvs_scheduler), "rr"},
      {"lb.ipvs_drain", FIELD(lb.ipvs_drain), "1m"},
      {"lb.bpf_cgroup", FIELD(lb.bpf_cgroup), "/sys/fs/cgroup/a"},
      {"lb.outside", FIELD(lb.outside), "[\"192.0.2.0/24\"]"},
      {"lb.direct_return", FIELD(lb.direct_return), "true", {"lb.outside=192.0.2.0/24"}},
      {"lb.reset_dead_connections", FIELD(lb.reset_dead_connections), "false"},
      {"lb.forward_accept", FIELD(lb.forward_accept), "true"},
      {"lb.namespace_folders", FIELD(lb.namespace_folders), "[]"},
      {"lb.namespace_helper", FIELD(lb.namespace_helper), "/run/other.sock"},
      {"bgp.peers", FIELD(bgp.peers), "[\"fe80::1%eth0\"]"},
      {"metrics.listen", FIELD(metrics.listen), "127.0.0.1:1"},
      {"metrics.allowed_hosts", FIELD(metrics.allowed_hosts), "node.example"},
      {"state.directory", FIELD(state.directory), "/s"},
      {"control.socket", FIELD(control.socket), "/run/other.sock"},
      {"docker.enabled", FIELD(docker.enabled), "true", {"lb.forward_accept=false"}},
      {"docker.dns_address",
       FIELD(docker.dns_address),
       "172.17.0.1",
       {"docker.enabled=true", "dns.listen=0.0.0.0"}},
      {"self_test.enabled", FIELD(self_test.enabled), "false"},
      {"log.level", FIELD(log.level), "debug"},
      {"log.format", FIELD(log.format), "json"},
  };
  return all;
}

/// Returns the keys whose fields differ.
std::string differing_keys(const Config& a, const Config& b) {
  std::string paths;
  for (const Key& key : keys()) {
    if (!key.same_field(a, b)) paths += key.path;
  }
  return paths;
}

Config config_with(std::vector<std::string> set) {
  return parse_config("mesos.masters = \"http://a:5050\"\n", "m.toml",
                      {.environment = {}, .set = std::move(set)});
}

TEST_CASE("TLS files select TLS only with a secret, and if no key names the scheme") {
  const std::string zookeeper = "mesos.masters=zk://a/mesos";
  const std::string ca = "mesos.ca_file=/c";
  const std::string token = "mesos.token_file=/t";
  CHECK(config_with({zookeeper, ca, token}).mesos.implied_tls);
  CHECK(
      config_with({zookeeper, ca, "mesos.username=u", "mesos.password_file=/p"}).mesos.implied_tls);
  CHECK(
      config_with({zookeeper, token, "mesos.cert_file=/c", "mesos.key_file=/k"}).mesos.implied_tls);
  CHECK_FALSE(config_with({zookeeper, ca}).mesos.implied_tls);
  CHECK_FALSE(config_with({zookeeper, ca, token, "mesos.https=true"}).mesos.implied_tls);
  CHECK_FALSE(config_with({zookeeper, ca, token, "mesos.https=false"}).mesos.implied_tls);
  CHECK_FALSE(config_with({"mesos.masters=https://a:5050", ca, token}).mesos.implied_tls);
  const std::string agent_ca = "mesos.agent_ca_file=/c";
  const std::string agent_token = "mesos.agent_token_file=/t";
  CHECK(config_with({agent_ca, agent_token}).mesos.agent_implied_tls);
  CHECK_FALSE(config_with({agent_ca, token}).mesos.agent_implied_tls);
  CHECK_FALSE(config_with({ca, agent_token}).mesos.agent_implied_tls);
  CHECK_FALSE(
      config_with({agent_ca, agent_token, "mesos.agent=http://a:5051"}).mesos.agent_implied_tls);
}

TEST_CASE("a secret travels in clear text only if the configuration says so") {
  using Keys = std::vector<std::string>;
  const std::string zookeeper = "mesos.masters=zk://a/mesos";
  const std::string ca = "mesos.ca_file=/c";
  const std::string token = "mesos.token_file=/t";
  const std::string marathon = "marathon.urls=http://a:8080";
  const std::vector<std::pair<Keys, std::string>> rejected{
      {{zookeeper, token}, "mesos.https = true, or mesos.https = false"},
      {{zookeeper, "mesos.username=u", "mesos.password_file=/p"}, "mesos.https"},
      {{ca, token}, "mesos.masters: "},
      {{token, "mesos.cert_file=/c", "mesos.key_file=/k"}, "mesos.masters: "},
      {{marathon, "marathon.ca_file=/c", "marathon.token_file=/t"}, "marathon.urls: "}};
  for (const auto& row : rejected) {
    CHECK_THROWS_WITH_AS(config_with(row.first), doctest::Contains(row.second.c_str()),
                         ConfigError);
  }
  for (const Keys& accepted : std::vector<Keys>{
           {token},
           {ca},
           {zookeeper},
           {zookeeper, ca},
           {zookeeper, "mesos.zk_auth_file=/z"},
           {zookeeper, token, "mesos.https=false"},
           {zookeeper, token, "mesos.https=true"},
           {"mesos.masters=[]", "gossip.enabled=true", ca, token},
           {ca, marathon, "marathon.token_file=/t"},
           {R"(marathon.urls=["http://a:8080", "https://b:8443"])", "marathon.ca_file=/c",
            "marathon.token_file=/t"},
           {"mesos.agent=http://a:5051", "mesos.agent_ca_file=/c", "mesos.agent_token_file=/t"},
           {zookeeper, "mesos.agent_token_file=/t"}}) {
    CHECK_NOTHROW(config_with(accepted));
  }
}

TEST_CASE("upstreams are ordered and zones are hedged, unless dns.forward is set") {
  const auto modes = [](std::vector<std::string> set) {
    const Config::Dns dns = config_with(std::move(set)).dns;
    return std::array{dns.ordered_upstreams, dns.ordered_zones, dns.forwards_home_arpa};
  };
  const std::string upstreams = "dns.upstreams=10.0.0.2";
  CHECK(modes({}) == std::array{true, false, true});
  CHECK(modes({upstreams}) == std::array{true, false, false});
  CHECK(modes({upstreams, "dns.forward=ordered"}) == std::array{true, true, true});
  CHECK(modes({upstreams, "dns.forward=hedged"}) == std::array{false, false, false});
  CHECK(modes({"dns.forward=parallel"}) == std::array{false, false, false});
}

TEST_CASE("the table lists every key") {
  std::set<std::string> listed;
  for (const Key& key : keys()) listed.insert(key.path);
  std::set<std::string> known;
  for (const OptionHelp& option : config_options()) known.insert(option.path);
  CHECK(listed == known);
}

TEST_CASE("each key sets its field, and a reload applies only the reloadable keys") {
  for (const OptionHelp& option : config_options()) {
    CAPTURE(option.path);
    const auto key = std::ranges::find(keys(), option.path, &Key::path);
    REQUIRE(key != keys().end());
    const Config before = config_with(key->required);
    std::vector<std::string> set = key->required;
    set.push_back(key->path + '=' + key->value);
    const Config next = config_with(std::move(set));
    Config running = before;
    const std::string change = apply_reloadable_keys(running, next);
    CHECK(change == (option.live ? option.path : ""));
    CHECK(join(keys_needing_restart(running, next)) == (option.live ? "" : option.path));
    CHECK(differing_keys(before, next) == option.path);
    CHECK(differing_keys(running, option.live ? next : before) == "");
    CHECK(running.values == (option.live ? next : before).values);
    // Reloading the original file restores the default.
    (void)apply_reloadable_keys(running, before);
    CHECK(differing_keys(running, before) == "");
  }
}

TEST_CASE("each key rejects a value of the wrong type with its line and name") {
  for (const OptionHelp& option : config_options()) {
    CAPTURE(option.path);
    std::string message = "(accepted)";
    try {
      (void)parse_config("\n" + option.path + " = 1979-05-27\n", "m.toml");
    } catch (const ConfigError& error) {
      message = error.what();
    }
    CHECK(message.starts_with("m.toml:2: " + option.path + ": "));
    CHECK(message.ends_with("1979-05-27"));
  }
}

}  // namespace
}  // namespace muster::config
