#include <algorithm>

#include "config/config_values.hpp"
#include "dns/core/cluster_name.hpp"
#include "mesos/core/zk_url.hpp"
#include "mesos/io/http.hpp"

namespace muster::daemon {
namespace {

struct Listener {
  std::string_view key;
  Endpoint at;
  Port last;  // of a range that begins there
};

/// The ports of this node's HAProxy, and the one beside it.
void add_edge(const Config::Edge& edge, std::vector<Listener>& all) {
  const auto add = [&](std::string_view key, std::uint16_t first, std::uint16_t last) {
    const auto port = Port::from(first);
    if (!port) return;
    for (const IpAddress& at : edge.addresses) all.push_back({key, {at, *port}, *Port::from(last)});
  };
  add("edge.http_port", edge.http_port, edge.http_port);
  add("edge.https_port", edge.https_port, edge.https_port);
  add("edge.health_port", edge.health_port, edge.health_port);
  add("edge.app_id_port", edge.app_id_port, edge.app_id_port);
  add("edge.ports", edge.first_port, edge.last_port);
}

std::vector<Listener> listeners(const Config& config) {
  std::vector<Listener> all;
  const auto add = [&](std::string_view key, const std::vector<Endpoint>& list) {
    for (const Endpoint& at : list) all.push_back({key, at, at.port});
  };
  if (config.dns.enabled) {
    // In a list of its own an address may stand twice: its sockets share their port.
    for (const Endpoint& at : config.dns.listen) {
      if (std::ranges::find(all, at, &Listener::at) == all.end()) add("dns.listen", {at});
    }
    add("dns.http_listen", config.dns.http_listen);
  }
  add("metrics.listen", config.metrics.listen);
  if (config.gossip.enabled && config.gossip.listen) add("gossip.listen", {*config.gossip.listen});
  if (config.edge.enabled) add_edge(config.edge, all);
  return all;
}

bool collide(const Listener& a, const Listener& b) {
  if (a.last < b.at.port || b.last < a.at.port) return false;
  if (a.at.address.family() != b.at.address.family()) return false;
  if (a.key == b.key && (a.key == "dns.listen" || a.key.starts_with("edge."))) return false;
  return a.at.address == b.at.address || a.at.address.is_unspecified() ||
         b.at.address.is_unspecified();
}

/// Names that muster answers itself, when it has found whom they lead to: on a machine that asks
/// muster nobody ever does.
void doubt_own_names(const Config& config, std::vector<std::string>& out) {
  const auto look = [&](const char* key, const std::vector<std::string>& hosts) {
    std::string own;
    for (const std::string& host : hosts) {
      if (dns::is_cluster_name(host, config.dns.domain)) own += (own.empty() ? "" : ", ") + host;
    }
    if (own.empty()) return;
    out.push_back(std::string{key} + ": muster cannot resolve " + own +
                  " until it has found the masters, because it serves that domain itself; use the "
                  "IP addresses of the masters instead");
  };
  std::vector<std::string> masters;
  for (const std::string& text : config.mesos.masters) {
    if (const auto url = mesos::MasterUrl::parse(text)) masters.push_back(url->host);
  }
  if (const auto url = mesos::ZkUrl::parse(config.mesos.zookeeper)) {
    for (const auto& server : url->servers) masters.push_back(server.host);
  }
  look("mesos.masters", masters);
  std::vector<std::string> members;
  members.reserve(config.gossip.join.size());
  for (const std::string& where : config.gossip.join) {
    members.push_back(where.substr(0, where.rfind(':')));
  }
  look("gossip.join", members);
}

/// `section` and `start`: of the names of its options, as `agent_`.
void check_access(const Config::Credentials& access, const std::string& section,
                  const std::string& start, std::string_view file) {
  const auto check = [&](bool one, bool other, const char* first, const char* second) {
    if (one == other) return;
    throw ConfigError{std::string{file} + ": " + section + ": set both or neither of " + start +
                      first + " and " + start + second};
  };
  check(access.username.empty(), access.password_file.empty(), "username", "password_file");
  check(access.cert_file.empty(), access.key_file.empty(), "cert_file", "key_file");
}

}  // namespace

void check_together(const Config& config, std::string_view file) {
  const bool others_observe = config.gossip.enabled && config.mesos.observer != "yes";
  const Config::Mesos& mesos = config.mesos;
  const auto fail = [&](const char* what) { throw ConfigError{std::string{file} + ": " + what}; };
  if (!mesos.masters.empty() && !mesos.zookeeper.empty()) {
    fail("mesos.masters: expected either master URLs or one zk:// URL, not both");
  }
  if (!config.gossip.enabled && mesos.observer == "no") {
    fail(
        "mesos.observer: \"no\" requires [gossip], or this node would receive no cluster state; "
        "enable gossip or remove the key");
  }
  if (config.gossip.publishers.empty() && !config.gossip.signing_key_file.empty()) {
    fail(
        "gossip: signing_key_file has no effect without publishers; set gossip.publishers or "
        "remove the key");
  }
  if (!mesos.zookeeper_auth.empty() && !mesos.zk_auth_file.empty()) {
    fail(
        "mesos: ZooKeeper credentials are set in both the zk:// URL and zk_auth_file; remove one "
        "of them");
  }
  if (mesos.zookeeper.empty() && (mesos.https || !mesos.zk_auth_file.empty())) {
    fail("mesos: https and zk_auth_file require a zk:// URL in masters");
  }
  check_access(mesos, "mesos", "", file);
  check_access(mesos.agent_access, "mesos", "agent_", file);
  check_access(config.marathon, "marathon", "", file);
  if (config.marathon.urls.empty() && config.marathon != Config::Marathon{}) {
    fail("marathon.urls: expected at least one URL like \"http://10.0.0.1:8080\"");
  }
  if (config.edge.enabled && config.edge.groups.empty()) {
    fail("edge.groups: expected at least one HAPROXY_GROUP value, or \"*\"");
  }
  check_upstreams(config.dns, file);
  check_vips(config, file);
  check_networks(config, file);
  if (mesos.masters.empty() && mesos.zookeeper.empty() && !others_observe) {
    throw ConfigError{std::string{file} +
                      ": mesos.masters: expected at least one URL like \"http://10.0.0.1:5050\""};
  }
  const bool asks = !mesos.agent.empty() || mesos.agent_access != Config::Credentials{};
  if (asks && !mesos.speaks) {
    fail("mesos: agent and agent_* require source = \"agent\"");
  }
  const std::vector<Listener> all = listeners(config);
  for (auto one = all.begin(); one != all.end(); ++one) {
    const auto other =
        std::find_if(all.begin(), one, [&](const auto& before) { return collide(before, *one); });
    if (other == one) continue;
    throw ConfigError{std::string{file} + ": " + std::string{one->key} + ": port conflict with " +
                      std::string{other->key} + " (" + to_string(other->at) +
                      "); use a different port"};
  }
}

std::vector<std::string> doubts(const Config& config) {
  std::vector<std::string> out = config.dns.doubts;
  if (!config.dns.enabled && !config.dns.http_listen.empty()) {
    out.emplace_back("dns.http_listen: ignored because dns.enabled is false");
  }
  if (config.dns.enabled) doubt_own_names(config, out);
  for (const ExternalVip& vip : config.vips) {
    if (!vip.warning.empty()) out.push_back(vip.warning);
  }
  return out;
}

}  // namespace muster::daemon
