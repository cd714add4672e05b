// The errors and warnings that depend on several keys.

#include <algorithm>

#include "base/text.hpp"
#include "config/readers.hpp"
#include "dns/core/cluster_name.hpp"

namespace muster::config {
namespace {

bool ports_conflict(const Listener& a, const Listener& b) {
  if (a.last < b.first || b.last < a.first) return false;
  if (a.address->family() != b.address->family()) return false;
  // The sockets of the DNS server share their ports, and so do those of HAProxy.
  if (a.key == b.key && (a.kind == Listener::Kind::dns || a.is_ingress())) return false;
  return a.address == b.address || a.address->is_unspecified() || b.address->is_unspecified();
}

/// Warns about hosts in muster's own domains. If this node uses muster as its resolver, it cannot
/// resolve them before it has connected to them.
void warn_about_own_names(Config& config, const std::string& key) {
  std::vector<std::string> names;
  for (const Peer& peer : config.peers) {
    if (peer.key != key || !dns::is_cluster_name(peer.host, config.dns.domain)) continue;
    names.push_back(peer.host);
  }
  if (names.empty()) return;
  config.warnings.push_back(
      key + ": muster cannot resolve " + join(names) +
      " until it has found the masters, because it serves that domain itself; use the "
      "IP addresses of the masters instead");
}

bool has_credentials(const http::Access& access) {
  return !(access.basic_user + access.secret_file + access.token_file + access.ca_file +
           access.cert_file + access.key_file)
              .empty();
}

void check_credentials(const http::Access& access, const std::string& section,
                       const std::string& prefix, std::string_view file) {
  const auto require_both = [&](bool has_first, bool has_second, const char* first,
                                const char* second) {
    if (has_first == has_second) return;
    throw ConfigError{std::string{file} + ": " + section + ": set both or neither of " + prefix +
                      first + " and " + prefix + second};
  };
  require_both(!access.basic_user.empty(), !access.secret_file.empty(), "username",
               "password_file");
  require_both(!access.cert_file.empty(), !access.key_file.empty(), "cert_file", "key_file");
}

/// TLS files show that the operator expects encryption, so they must not be ignored for a secret.
void check_scheme(const http::Access& access, const std::vector<http::Url>& urls,
                  std::string_view urls_key, std::string_view file) {
  if (!has_secret(access) || !has_tls_files(access)) return;
  if (urls.empty() || std::ranges::any_of(urls, &http::Url::tls)) return;
  throw ConfigError{std::string{file} + ": " + std::string{urls_key} +
                    ": the password or token would be sent in clear text, because http:// URLs do "
                    "not use the TLS files; use https:// URLs, or remove ca_file, cert_file and "
                    "key_file from the section"};
}

}  // namespace

void check_listeners(const Config& config, std::string_view file) {
  std::vector<Listener> all;
  for (const Listener& listener : config.listeners) {
    if (listener.address) {
      all.push_back(listener);
      continue;
    }
    for (const IpAddress& address : config.node.addresses()) {
      all.push_back(listener);
      all.back().address = address;
    }
  }
  // An error names the later of two listeners, which is that of the optional feature.
  std::ranges::stable_sort(all, {}, [](const Listener& listener) {
    return std::pair{listener.is_ingress(), listener.kind == Listener::Kind::gossip};
  });
  // HAProxy skips the default gossip port in its range of service ports.
  const auto is_skipped = [&config](const Listener& range, const Listener& other) {
    return range.key == "edge.ports" && other.kind == Listener::Kind::gossip &&
           !config.gossip.listen;
  };
  for (auto later = all.begin(); later != all.end(); ++later) {
    const auto earlier = std::find_if(all.begin(), later, [&](const Listener& other) {
      return ports_conflict(other, *later) && !is_skipped(*later, other);
    });
    if (earlier == later) continue;
    throw ConfigError{std::string{file} + ": " + later->key + ": port conflict with " +
                      earlier->key + " (" + to_string(Endpoint{*earlier->address, earlier->first}) +
                      "); use a different port"};
  }
}

void check_consistency(const Config& config, std::string_view file) {
  const bool others_observe = config.gossip.enabled && config.mesos.observer != "yes";
  const Config::Mesos& mesos = config.mesos;
  const auto fail = [&](const char* text) { throw ConfigError{std::string{file} + ": " + text}; };
  if (!mesos.masters.empty() && mesos.zookeeper) {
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
  if (mesos.zookeeper && !mesos.zookeeper->auth.empty() && !mesos.zookeeper_auth_file.empty()) {
    fail(
        "mesos: ZooKeeper credentials are set in both the zk:// URL and zk_auth_file; remove one "
        "of them");
  }
  if (!mesos.zookeeper && (mesos.zookeeper_https || !mesos.zookeeper_auth_file.empty())) {
    fail("mesos: https and zk_auth_file require a zk:// URL in masters");
  }
  check_credentials(mesos.access, "mesos", "", file);
  check_credentials(mesos.agent_access, "mesos", "agent_", file);
  check_credentials(config.marathon.access, "marathon", "", file);
  if (config.marathon.urls.empty() && has_credentials(config.marathon.access)) {
    fail("marathon.urls: expected at least one URL like \"http://10.0.0.1:8080\"");
  }
  if (config.edge.enabled && config.edge.scope.groups.empty()) {
    fail("edge.groups: expected at least one HAPROXY_GROUP value, or \"*\"");
  }
  check_scheme(mesos.access, mesos.masters, "mesos.masters", file);
  check_scheme(config.marathon.access, config.marathon.urls, "marathon.urls", file);
  check_upstreams(config.dns, file);
  check_vips(config, file);
  check_networks(config, file);
  if (!mesos.has_masters() && !others_observe) {
    fail("mesos.masters: expected at least one URL like \"http://10.0.0.1:5050\"");
  }
  check_listeners(config, file);
}

void add_warnings(Config& config) {
  if (!config.dns.enabled && !config.dns.http_listen.empty()) {
    config.warnings.emplace_back("dns.http_listen: ignored because dns.enabled is false");
  }
  if (config.dns.enabled) {
    warn_about_own_names(config, "mesos.masters");
    warn_about_own_names(config, "gossip.join");
  }
  for (const ExternalVip& vip : config.vips) {
    if (!vip.warning.empty()) config.warnings.push_back(vip.warning);
  }
}

}  // namespace muster::config
