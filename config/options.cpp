#include "config/options.hpp"

#include <filesystem>
#include <random>
#include <spdlog/spdlog.h>
#include <string>
#include <string_view>
#include <vector>

#include "base/io/http/secret.hpp"
#include "config/cluster_peers.hpp"
#include "config/node_listeners.hpp"
#include "edge/io/haproxy_user.hpp"
#include "host/upstreams.hpp"

namespace muster::daemon {
namespace {

// A mistake in a file with a password or token is said before anything runs. mesos/ reads it again.
std::string read_secret(const std::filesystem::path& path, std::string_view key) {
  if (path.empty()) return {};
  require_private(path, key);
  auto secret = mesos::read_secret(path);
  if (secret) return *std::move(secret);
  throw ConfigError{path.string() + ": " + std::string{key} +
                    ": expected the secret on the first line"};
}

// `start`: of the names of its options.
mesos::Access credentials(const Config::Credentials& from, const std::string& start) {
  mesos::Access access{.basic_user = from.username,
                       .basic_secret = read_secret(from.password_file, start + "password_file"),
                       .bearer_token = read_secret(from.token_file, start + "token_file"),
                       .secret_file = from.password_file.string(),
                       .token_file = from.token_file.string(),
                       .ca_file = from.ca_file.string(),
                       .cert_file = from.cert_file.string(),
                       .key_file = from.key_file.string()};
  if (!from.key_file.empty()) require_private(from.key_file, start + "key_file");
  return access;
}

void add_dns_names(const Config::Dns& from, dns::ServerOptions& to) {
  to.naming.rfc952 = from.rfc952;
  to.naming.srv_weight = from.srv_weight;
  to.naming.ip_sources.clear();
  for (const std::string& source : from.ip_sources) {
    to.naming.ip_sources.push_back(source == "host" ? dns::IpSource::host : dns::IpSource::netinfo);
  }
  to.soa = {from.soa_refresh, from.soa_retry, from.soa_expire, from.soa_minimum};
  to.soa_mname = from.soa_mname;
  to.soa_rname = from.soa_rname;
  to.public_addresses = from.public_addresses;
  to.cluster_key = from.cluster_key;
  to.cnames = from.cnames;
  to.healthy_only = from.healthy_only;
}

// Read as such already: config_dns.cpp.
std::vector<Prefix> prefixes(const std::vector<std::string>& texts) {
  std::vector<Prefix> out;
  for (const std::string& text : texts) {
    if (const auto prefix = Prefix::parse(text)) out.push_back(*prefix);
  }
  return out;
}

void add_dns_limits(const Config::Dns& from, dns::ServerOptions& to) {
  if (from.recursion_from) to.recursion_from = prefixes(*from.recursion_from);
  to.transfer_to = prefixes(from.transfer_to);
  to.notify = from.notify;
  to.rate_limit = from.rate_limit;
  to.query_log = from.query_log;
  to.query_sink = [](const std::string& line) { spdlog::info(line); };
  to.parallel_upstreams = from.parallel ? 2 : 1;
  to.cache_octets = from.cache_megabytes << 20;
}

}  // namespace

mesos::ObserverOptions observer_options(const Config::Mesos& config) {
  mesos::ObserverOptions options;
  for (const std::string& text : config.masters) {
    const auto url = mesos::MasterUrl::parse(text);
    if (!url) throw ConfigError{"mesos.masters: " + url.error()};
    options.masters.push_back(*url);
  }
  if (!config.zookeeper.empty()) {
    options.zookeeper = *mesos::ZkUrl::parse(config.zookeeper);
    options.zookeeper->auth = config.zk_auth_file.empty()
                                  ? config.zookeeper_auth
                                  : read_secret(config.zk_auth_file, "mesos.zk_auth_file");
    if (!config.zk_auth_file.empty() && options.zookeeper->auth.find(':') == std::string::npos) {
      throw ConfigError{config.zk_auth_file.string() +
                        ": mesos.zk_auth_file: expected user:password on its first line"};
    }
    options.zookeeper_auth_file = config.zk_auth_file;
    options.zookeeper_https = config.https;
  }
  options.mode =
      config.poll ? mesos::ObserverOptions::Mode::poll : mesos::ObserverOptions::Mode::stream;
  options.poll_interval = config.poll_interval;
  options.access = master_access(config);
  options.seed = std::random_device{}();  // nodes that lost one master must not return in step
  return options;
}

mesos::Access master_access(const Config::Mesos& config) {
  return credentials(config, "mesos.");
}

mesos::AgentPollerOptions agent_options(const Config& config) {
  const Config::Mesos& from = config.mesos;
  std::optional<Endpoint> at = config.node.agent;
  if (!at) {
    const std::optional<IpAddress> own = config.node.own();
    if (own) at = Endpoint{*own, *Port::from(kAgentPort)};
  }
  if (from.agent.empty() && !at) {
    throw Unavailable{
        "mesos.agent: cannot locate the local Mesos agent because this node has no address yet; "
        "set a URL like \"http://10.0.0.1:5051\""};
  }
  const auto url =
      mesos::MasterUrl::parse(from.agent.empty() ? "http://" + to_string(*at) : from.agent);
  if (!url) throw ConfigError{"mesos.agent: " + url.error()};
  mesos::AgentPollerOptions options{.agent = *url};
  if (at) options.at = at->address;
  options.access = credentials(from.agent_access, "mesos.agent_");
  options.seed = std::random_device{}();
  return options;
}

marathon::ClientOptions marathon_options(const Config::Marathon& config) {
  marathon::ClientOptions options;
  for (const std::string& text : config.urls) {
    const auto url = http::Url::parse_with_path(text);
    if (!url) throw ConfigError{"marathon.urls: " + url.error()};
    options.urls.push_back(*url);
  }
  options.access = credentials(config, "marathon.");
  options.seed = std::random_device{}();
  return options;
}

cluster::ClusterOptions cluster_options(const Config& config) {
  cluster::ClusterOptions options;
  options.replicated = config.gossip.enabled;
  options.speaks = config.mesos.speaks;
  const auto addresses = [](const std::string& text) {
    const Prefix range = *Prefix::parse(text);
    return cluster::AddressRange{range.address, range.last()};
  };
  options.vips.v4 = addresses(config.lb.vip_range_v4);
  options.vips.v6 = addresses(config.lb.vip_range_v6);
  return options;
}

std::vector<lb::Needed> needed_addresses(const Config& config) {
  std::vector<lb::Needed> all;
  for (const ClusterPeer& peer : cluster_peers(config)) {
    const auto address = IpAddress::parse(peer.host);
    if (address) all.push_back({*address, peer.key, peer.may_be_named_vip});
  }
  if (config.dns.enabled && config.dns.upstreams) return all;
  for (const dns::Upstream& server : system_upstreams(config.dns.listen).servers) {
    all.push_back({server.endpoint.address, "/etc/resolv.conf", true});
  }
  return all;
}

lb::DriverConfig driver_config(const Config::Lb& config) {
  return {.range_v4 = Prefix::parse(config.vip_range_v4),
          .range_v6 = Prefix::parse(config.vip_range_v6),
          .scheduler = config.ipvs_scheduler,
          .drain = config.ipvs_drain,
          .guard = config.guard,
          .bpf_cgroup = config.bpf_cgroup,
          .check_only = true};
}

edge::EdgeOptions edge_options(const Config& config) {
  const Config::Edge& from = config.edge;
  edge::EdgeOptions out;
  out.scope = {from.groups, from.strict, from.unlabeled_apps};
  out.settings.directory = from.directory.string();
  out.settings.stats_socket = (from.sockets / "stats.sock").string();
  out.master_socket = (from.sockets / "master.sock").string();
  out.settings.addresses = from.addresses;
  out.settings.http = from.http_port;
  out.settings.https = from.https_port;
  out.settings.app_ids = from.app_id_port;
  out.settings.ports = {from.first_port, from.last_port};
  out.settings.node_listeners = node_listeners(config);
  for (const auto& [first, last] : from.reserved_ports) {
    out.settings.reserved_ports.push_back({first, last});
  }
  out.settings.certificates = (from.certificates / "certificates").string();
  out.crt_list = (from.certificates / "crt-list").string();
  out.additions = from.additions.string();
  out.permissions = edge::permissions_of(edge::haproxy_user(), from.directory);
  out.settings.acme_thumbprint = from.acme_thumbprint;
  return out;
}

lb::BalancerOptions balancer_options(const Config& config) {
  lb::BalancerOptions options;
  options.node_v4 = config.node.v4;
  options.node_v6 = config.node.v6;
  options.vip_range_v4 = config.lb.vip_range_v4;
  options.vip_range_v6 = config.lb.vip_range_v6;
  options.ipvs_scheduler = config.lb.ipvs_scheduler;
  options.ipvs_drain = config.lb.ipvs_drain;
  options.guard = config.lb.guard;
  options.bpf_cgroup = config.lb.bpf_cgroup;
  options.forward_accept = config.lb.forward_accept;
  options.namespace_folders = config.lb.namespace_folders;
  options.namespace_helper = config.lb.namespace_helper;
  options.needed = needed_addresses(config);
  return options;
}

dns::ServerOptions dns_options(const Config& config, const std::vector<Prefix>& overlay_ranges) {
  dns::ServerOptions options;
  options.listen = config.dns.listen;
  options.workers = config.dns.workers;
  options.domain = config.dns.domain;
  options.ttl_seconds = config.dns.ttl_seconds;
  if (config.dns.upstreams) {
    options.upstreams = *config.dns.upstreams;
  } else {
    options.upstreams = system_upstreams(config.dns.listen).servers;
  }
  options.zone_upstreams = config.dns.zones;
  options.upstream_ca_file = config.dns.upstream_ca_file.string();
  for (const auto& at : {config.node.v4, config.node.v6, config.node.found}) {
    if (at) options.node_addresses.push_back(*at);
  }
  add_dns_names(config.dns, options);
  add_dns_limits(config.dns, options);
  options.recursion_from.insert(options.recursion_from.end(), overlay_ranges.begin(),
                                overlay_ranges.end());
  return options;
}

}  // namespace muster::daemon
