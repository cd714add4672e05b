#include "config/startup.hpp"

#include <random>
#include <spdlog/spdlog.h>
#include <string>
#include <sys/utsname.h>
#include <utility>

#include "config/secrets.hpp"
#include "edge/io/haproxy_user.hpp"
#include "host/resolved_config.hpp"
#include "host/upstreams.hpp"

namespace muster::config {
namespace {

/// Each node has its own seed, so that nodes that lost the same server do not retry in step.
std::uint64_t jitter_seed() {
  return std::random_device{}();
}

std::string own_host_name() {
  utsname names{};
  return ::uname(&names) == 0 ? names.nodename : "";
}

bool is_this_node(const std::string& host, const Config::Node& node) {
  const auto address = IpAddress::parse(host);
  if (!address) return host == "localhost";
  return address->is_loopback() || address == node.own() || address == node.v6;
}

/// Returns the name of a server whose port the ingress must leave free, or null.
const char* protected_server(Peer::Kind kind) {
  switch (kind) {
    case Peer::Kind::mesos_master:
      return "the Mesos master";
    case Peer::Kind::zookeeper:
      return "ZooKeeper";
    case Peer::Kind::mesos_agent:
      return "the Mesos agent";
    case Peer::Kind::marathon:
      return "Marathon";
    case Peer::Kind::gossip_seed:
    case Peer::Kind::dcos_overlay:
    case Peer::Kind::name_server:
      break;
  }
  return nullptr;
}

/// Returns the TCP listeners of the daemon, and of the Mesos agent, masters, ZooKeeper and Marathon
/// if the configuration places them on this node. The ingress never opens their ports, so these
/// services can always restart.
std::vector<edge::NodeListener> node_listeners(const Config& config) {
  std::vector<edge::NodeListener> all;
  const auto add = [&all](std::optional<IpAddress> address, Port port, const std::string& owner) {
    const edge::PortRange ports{port.number(), port.number()};
    all.push_back({address.value_or(IpAddress{IpAddress::V4{}}), ports, owner});
    if (!address) all.push_back({IpAddress{IpAddress::V6{}}, ports, owner});
  };
  for (const Listener& listener : config.listeners) {
    if (listener.kind == Listener::Kind::haproxy) continue;
    // The gossip port is reserved on all addresses, because the node's address can change.
    add(listener.kind == Listener::Kind::gossip ? std::nullopt : listener.address, listener.first,
        "muster (" + listener.key + ')');
  }
  if (config.node.agent) add(std::nullopt, config.node.agent->port, "the Mesos agent");
  for (const Peer& peer : config.peers) {
    const char* const owner = protected_server(peer.kind);
    if (owner != nullptr && is_this_node(peer.host, config.node)) {
      add(std::nullopt, peer.port, owner);
    }
  }
  return all;
}

}  // namespace

mesos::ObserverOptions observer_options(const Config::Mesos& config) {
  mesos::ObserverOptions options = config;
  if (const std::string& file = options.zookeeper_auth_file; options.zookeeper && !file.empty()) {
    options.zookeeper->auth = load_secret(file, "mesos.zk_auth_file");
    if (!options.zookeeper->auth.contains(':')) {
      throw ConfigError{file + ": mesos.zk_auth_file: expected user:password on its first line"};
    }
  }
  options.access = master_access(config);
  options.has_agent_tasks = config.source_is_agent;
  options.seed = jitter_seed();
  return options;
}

http::Access master_access(const Config::Mesos& config) {
  return with_secrets(config.access, "mesos.");
}

bool can_poll_agent(const Config& config) {
  return config.mesos.source_is_agent &&
         (config.mesos.agent || config.node.agent || config.node.own());
}

mesos::AgentPollerOptions agent_options(const Config& config) {
  const Config::Node& node = config.node;
  const std::optional<IpAddress> address = node.agent ? node.agent->address : node.own();
  if (!config.mesos.agent && !address) {
    throw Unavailable{
        "mesos.agent: cannot locate the local Mesos agent because this node has no address yet; "
        "set a URL like \"http://10.0.0.1:5051\""};
  }
  return {.agent = config.mesos.agent
                       ? *config.mesos.agent
                       : http::Url{false, address->to_string(), *Port::from(node.agent_port())},
          .at = address,
          .access = with_secrets(config.mesos.agent_access, "mesos.agent_"),
          .implied_tls = config.mesos.agent_implied_tls,
          .host_name = own_host_name(),
          .seed = jitter_seed()};
}

std::optional<mesos::AgentPollerOptions> try_agent_options(const Config& config) {
  try {
    return agent_options(config);
  } catch (const std::runtime_error&) {
    return std::nullopt;
  }
}

marathon::ClientOptions marathon_options(const Config::Marathon& config) {
  marathon::ClientOptions options = config;
  options.access = with_secrets(config.access, "marathon.");
  options.seed = jitter_seed();
  return options;
}

cluster::ClusterOptions cluster_options(const Config& config) {
  const auto addresses = [](const std::string& text) {
    const Prefix range = *Prefix::parse(text);
    return cluster::AddressRange{range.address, range.last()};
  };
  cluster::ClusterOptions options;
  options.replicated = config.gossip.enabled;
  options.speaks = config.mesos.source_is_agent;
  options.vips.v4 = addresses(config.lb.vip_range_v4);
  options.vips.v6 = addresses(config.lb.vip_range_v6);
  return options;
}

std::vector<dns::Upstream> dns_upstreams(const Config& config) {
  if (!config.dns.use_system_upstreams) return config.dns.upstreams;
  const host::SystemUpstreams found = host::system_upstreams(config.dns.listen);
  const bool uses_stub = !found.stubs.empty() && host::must_forward_to_resolved(config.dns.listen);
  return uses_stub ? found.stubs : found.servers;
}

dns::ServerOptions dns_options(const Config& config, std::vector<dns::Upstream> upstreams,
                               const std::vector<Prefix>& overlay_ranges) {
  dns::ServerOptions options = config.dns;
  options.upstreams = std::move(upstreams);
  options.node_addresses = config.node.addresses();
  options.recursion_from.insert(options.recursion_from.end(), overlay_ranges.begin(),
                                overlay_ranges.end());
  options.query_sink = [](const std::string& line) { spdlog::info(line); };
  return options;
}

lb::BalancerOptions balancer_options(const Config& config) {
  lb::BalancerOptions options = config.lb;
  options.node_v4 = config.node.v4;
  options.node_v6 = config.node.v6;
  options.node_addresses = config.node.addresses();
  options.needed = needed_addresses(config);
  return options;
}

std::vector<lb::RequiredAddress> needed_addresses(const Config& config) {
  std::vector<lb::RequiredAddress> all;
  for (const Peer& peer : config.peers) {
    const auto address = IpAddress::parse(peer.host);
    if (address) all.push_back({*address, peer.key, peer.may_be_named_vip()});
  }
  if (config.dns.enabled && !config.dns.use_system_upstreams) return all;
  for (const dns::Upstream& server : host::system_upstreams(config.dns.listen).servers) {
    all.push_back({server.endpoint.address, "/etc/resolv.conf", true});
  }
  return all;
}

lb::DriverConfig driver_config(const Config::Lb& config) {
  return {.range_v4 = Prefix::parse(config.vip_range_v4),
          .range_v6 = Prefix::parse(config.vip_range_v6),
          .policy = config.policy,
          .scheduler = config.ipvs_scheduler,
          .drain = config.ipvs_drain,
          .guard = config.guard,
          .bpf_cgroup = config.bpf_cgroup,
          .check_only = true};
}

std::vector<Prefix> internal_networks(const Config& config) {
  std::vector<Prefix> networks = config.edge.settings.trust.internal_networks;
  for (const ContainerNetwork& overlay : config.networks.all) {
    networks.push_back(overlay.subnet);
    if (overlay.subnet6) networks.push_back(*overlay.subnet6);
  }
  return networks;
}

edge::EdgeOptions edge_options(const Config& config) {
  edge::EdgeOptions options = config.edge;
  options.settings.node_listeners = node_listeners(config);
  options.settings.trust.internal_networks = internal_networks(config);
  options.permissions = edge::permissions_of(edge::haproxy_user(), options.settings.directory);
  return options;
}

}  // namespace muster::config
