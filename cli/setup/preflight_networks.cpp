#include <algorithm>
#include <exception>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/thread_pool.hpp>

#include "api/networks.hpp"
#include "base/io/firewall/obstacle.hpp"
#include "base/io/kernel_features.hpp"
#include "base/io/netlink.hpp"
#include "base/io/process.hpp"
#include "base/io/rtnetlink.hpp"
#include "cli/ask.hpp"
#include "cli/setup/preflight.hpp"
#include "cli/table.hpp"
#include "config/own_address.hpp"
#include "config/startup.hpp"
#include "host/agent_cni_check.hpp"
#include "network/core/addresses.hpp"
#include "network/core/bird_config.hpp"
#include "network/io/bgp/vip_obstacles.hpp"
#include "network/io/overlay/kernel_requirements.hpp"
#include "network/io/overlay/path_checks.hpp"
#include "network/io/overlay/tunnel.hpp"
#include "network/io/state_directory.hpp"

namespace muster::cli {
namespace {

using config::Config;

/// Returns this node's subnets, in which routes to local containers are expected.
std::vector<Prefix> own_subnets(const Config& config) {
  std::vector<Prefix> own;
  for (const network::NodeNetwork& network : saved_node_file(config).networks) {
    own.insert(own.end(), network.subnets.begin(), network.subnets.end());
    if (network.subnet6) own.push_back(*network.subnet6);
  }
  return own;
}

/// Returns the configured networks as the daemon would describe them. If this node has no subnet
/// yet, uses the first subnet of the range.
network::NodeFile expected_node_file(const Config& config) {
  const network::NodeFile saved = saved_node_file(config);
  network::NodeFile node;
  for (const ContainerNetwork& configured : config.networks.all) {
    const network::NodeNetwork* const known = saved.find(configured.name);
    const bool allocated =
        known != nullptr && known->cluster == configured.subnet && !known->subnets.empty();
    const Prefix subnet =
        allocated ? known->subnets.front() : Prefix{configured.subnet.address, kNodeSubnetLength};
    node.networks.push_back({.name = configured.name,
                             .cluster = configured.subnet,
                             .cluster6 = configured.subnet6,
                             .subnets = {subnet},
                             .subnet6 = {},
                             .docker = configured.docker,
                             .mtu = 0,
                             .name_server = config.dns.enabled
                                                ? std::optional{network::node_address(subnet)}
                                                : std::nullopt});
  }
  return node;
}

void add_missing(const std::vector<network::PathProblem>& problems,
                 std::vector<PreflightResult>& found) {
  add_findings(PreflightResult::Level::missing, problems, found);
}

void check_kernel_features(const Config& config, std::vector<PreflightResult>& found) {
  using Level = PreflightResult::Level;
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  if (!socket) {
    found.push_back(
        {Level::missing, "cannot open a netfilter socket: " + socket.error().message(), ""});
    return;
  }
  const auto require = [&](const KernelFeatures& features, Level level, const char* consequence) {
    const KernelFeatures missing = find_missing_features(*socket, features);
    if (!missing.empty()) {
      found.push_back({level, consequence, missing_features_error(missing).message()});
    }
  };
  const network::NodeFile node = expected_node_file(config);
  require(network::overlay_requirements(*socket, node), Level::missing,
          "the overlay network cannot work on this kernel");
  if (config.policy.is_always_on()) {
    require(network::policy_requirements(*socket, node), Level::missing,
            "network policy cannot work on this kernel");
  }
  require({KernelFeature::nftables_of_linux_5_10}, Level::advice,
          "the overlay network works on this kernel only if its vendor backported newer features");
}

void check_packet_path(const Config& config, std::vector<PreflightResult>& found) {
  network::NodeFile node = expected_node_file(config);
  const IpAddress self = config.node.own().value_or(network::v4_from_number(0));
  add_missing(network::check_forwarding(node, self, {}), found);
  const std::uint32_t link_mtu = network::mtu_of_address(self);
  if (const auto problem = network::check_mtu(config.networks.all, self, link_mtu))
    add_missing({*problem}, found);
  const network::FirewallCheck check{self, config.node.agent_port(), forward_accept_of(config)};
  if (config.networks.direct != "off") {
    node.direct_interface = network::interface_with_address(self);
    add_missing(network::check_direct_routing(node, check), found);
  }
  add_findings(PreflightResult::Level::advice, network::check_firewall(node, check), found);
}

/// co_spawn() can return only results that have a default constructor.
boost::asio::awaitable<void> store_result(boost::asio::awaitable<host::AgentCniResult> checking,
                                          host::AgentCniResult& result) {
  result = co_await std::move(checking);
}

void check_cni_setup(const Config& config, std::vector<PreflightResult>& found) {
  const host::AgentCniResult problems = query_agent_problems(config, config.networks.all);
  if (problems) return add_missing(*problems, found);
  if (const std::string& error = problems.error().error; !error.empty()) {
    found.push_back({PreflightResult::Level::advice,
                     "the CNI setup was not checked, because the local Mesos agent does not "
                     "report its flags: " +
                         cli::printable(error),
                     "check mesos.agent and the mesos.agent_* keys"});
    return;
  }
  found.push_back({PreflightResult::Level::advice,
                   "the CNI setup was not checked, because no local Mesos agent reports its flags",
                   "if this node runs tasks, run `muster network install` and start the agent"});
}

/// Adds the problems that only the running daemon knows, such as unreachable nodes.
void add_daemon_problems(const Config& config, std::vector<PreflightResult>& found) {
  const auto overlay =
      cli::fetch_or_empty<api::Networks>({.daemon = http_address(config)}, "/v1/networks");
  for (const std::string& problem : overlay.problems) {
    const std::string text = cli::printable(problem);
    const auto same = std::ranges::find_if(found, [&text](const PreflightResult& finding) {
      return text.starts_with(finding.what) ||
             finding.what.starts_with(text.substr(0, text.find(';')));
    });
    if (same == found.end()) {
      found.push_back({PreflightResult::Level::missing, text, ""});
    } else {
      same->level = PreflightResult::Level::missing;
    }
  }
}

void check_outside_clients(const Config& config, std::vector<PreflightResult>& found) {
  for (const std::string& text : {config.lb.vip_range_v4, config.lb.vip_range_v6}) {
    const Prefix range = *Prefix::parse(text);
    const bool has_clients = std::ranges::any_of(config.lb.outside, [&range](const Prefix& one) {
      return one.address.family() == range.address.family();
    });
    if (!config.lb.enabled || !has_clients) continue;
    const auto obstacle = network::find_vip_obstacle(
        range, config.lb.outside, config::with_own_address(config).node.addresses());
    if (!obstacle) continue;
    found.push_back({PreflightResult::Level::missing,
                     "outside clients cannot reach VIPs through this node: " + obstacle->cause,
                     obstacle->fix});
  }
}

/// Adds BIRD's own description of the sessions that are down. The daemon reports a BIRD that does
/// not run. Without bgp.peers, BIRD is optional, because routers may have static routes.
void check_bgp_sessions(const Config& config, std::vector<PreflightResult>& found) {
  using Level = PreflightResult::Level;
  if (config.networks.all.empty() && config.lb.outside.empty()) return;
  const auto output = run_program({"birdc", "-r", "show", "protocols"});
  if (!output) return;
  const network::BirdProtocols protocols = network::parse_bird_protocols(output->text);
  const bool is_monitored = !config.bgp.peers.empty();
  for (const std::string& session : protocols.failed_sessions) {
    found.push_back({is_monitored ? Level::missing : Level::advice,
                     "a BGP session is down, so its router has no routes to this node (" +
                         cli::printable(session) + ')',
                     "check the router, and run: birdc show protocols all"});
  }
  if (protocols.has_sessions && !is_monitored) {
    found.push_back({Level::advice, "the daemon does not monitor this node's BGP sessions",
                     "list the routers in bgp.peers"});
  }
  if (protocols.ignores_vip_lease) {
    found.push_back({Level::advice,
                     "BIRD announces the VIP range even while this node cannot serve it, because "
                     "an earlier release generated its configuration",
                     "generate it again: muster network bird --vips ..."});
  } else if (protocols.has_sessions && !protocols.announces_vips && !config.lb.outside.empty()) {
    found.push_back({Level::advice, "lb.outside is set, but BIRD does not announce the VIP range",
                     "unless the routers have static routes, run: muster network bird --vips ..."});
  }
}

void check_routes(const Config& config, std::vector<PreflightResult>& found) {
  auto routes = netlink::Socket::open(NETLINK_ROUTE);
  const auto foreign =
      routes ? network::foreign_routes(*routes, config.networks.all, own_subnets(config))
             : Result<std::vector<std::string>>{routes.error()};
  if (!foreign) {
    found.push_back({PreflightResult::Level::advice,
                     "cannot read the routing table: " + foreign.error().message(), ""});
    return;
  }
  for (const std::string& route : *foreign) {
    found.push_back({PreflightResult::Level::missing,
                     "a route on this node overlaps an overlay network: " + route,
                     "delete the route, or choose an unused subnet in muster.toml"});
  }
}

/// Returns addresses that other nodes may have: the seeds, and a neighbor of `own`.
std::vector<IpAddress> likely_peers(const Config& config, const IpAddress& own) {
  std::vector<IpAddress> peers;
  for (const std::string& seed : config.gossip.join) {
    const auto peer = Endpoint::parse(seed);
    if (peer && peer->address != own && peer->address.family() == own.family()) {
      peers.push_back(peer->address);
    }
  }
  if (own.is_v4()) peers.push_back(network::v4_from_number(network::v4_to_number(own) ^ 1U));
  return peers;
}

}  // namespace

void add_findings(PreflightResult::Level level, const std::vector<network::PathProblem>& problems,
                  std::vector<PreflightResult>& found) {
  for (const network::PathProblem& problem : problems) {
    found.push_back({level, printable(problem.description), printable(problem.remedy)});
  }
}

network::ForwardAccept forward_accept_of(const Config& config) {
  if (!config.lb.enabled) return network::ForwardAccept::ignored;
  return config.lb.forward_accept ? network::ForwardAccept::assumed
                                  : network::ForwardAccept::suggested;
}

std::vector<PreflightResult> advise_on_vip_firewall(const Config& config,
                                                    const std::string& driver) {
  constexpr Port kAnyPort = *Port::from(31'000);
  const std::string description = "VIP connections from bridges that its rules do not name";
  std::vector<PreflightResult> advice;
  for (const std::string& range : {config.lb.vip_range_v4, config.lb.vip_range_v6}) {
    const Endpoint vip{Prefix::parse(range)->last(), kAnyPort};
    const IpAddress other = rtnl::remote_address(vip.address.family());
    const std::string match = (vip.address.is_v4() ? "ip daddr " : "ip6 daddr ") + range;
    // The interface names are placeholders, so that no rule for a real interface matches.
    firewall::Packet packet{other, vip.address, "a-bridge", {}, Protocol::tcp, kAnyPort.number()};
    if (driver == "ipvs") {  // it takes the packet in the input hook
      const std::string firewalld = std::string{"--add-rich-rule='rule family="} +
                                    (vip.address.is_v4() ? "ipv4" : "ipv6") +
                                    " destination address=" + range + " accept'";
      add_findings(
          PreflightResult::Level::advice,
          network::check_firewall({{description, packet, {{"-d " + range, match, firewalld}}}}),
          advice);
    }
    packet = {.source = other,
              .destination = other,
              .in = "a-bridge",
              .out = "an-uplink",
              .port = kAnyPort.number(),
              .before_dnat = vip};
    const network::AcceptRule rule{"-m conntrack --ctorigdst " + range, "ct original " + match};
    add_findings(
        PreflightResult::Level::advice,
        network::check_firewall({{description, packet, {rule}}}, forward_accept_of(config)),
        advice);
  }
  return advice;
}

std::optional<firewall::Packet> packet_from_peer(const Config& config) {
  const auto own = config.node.own();
  if (!own || !config.gossip.enabled) return std::nullopt;
  const std::uint16_t gossip_port =
      config.gossip.listen ? config.gossip.listen->port.number() : config::kGossipPort;
  for (const IpAddress& peer : likely_peers(config, *own)) {
    const auto route = firewall::find_egress(peer);
    if (!route || route->link == "lo") continue;
    firewall::Packet packet{peer, *own, route->link, {}, Protocol::tcp, gossip_port};
    // A firewall that drops this address's gossip may just not count it as a node.
    if (network::check_firewall({network::RequiredFlow{"gossip", packet, {}}}).empty())
      return packet;
  }
  return std::nullopt;
}

std::vector<PreflightResult> advise_on_task_ports(const Config& config) {
  constexpr std::uint16_t kFirstTaskPort = 31'000;  // the default range of Mesos
  constexpr std::uint16_t kLastTaskPort = 32'000;
  std::vector<PreflightResult> advice;
  const auto packet = packet_from_peer(config);
  if (!packet) return advice;
  const auto flow = [&packet](const std::string& description, std::uint16_t port,
                              const network::AcceptRule& rule) {
    network::RequiredFlow required{description, *packet, {rule}};
    required.packet.port = port;
    return required;
  };
  const std::uint16_t agent_port = config.node.agent_port();
  const auto problems = network::check_firewall(
      {flow("other nodes' connections to the Mesos agent", agent_port,
            network::accept_ports(Protocol::tcp, agent_port, agent_port)),
       flow("other nodes' connections to tasks", kFirstTaskPort,
            network::accept_ports(Protocol::tcp, kFirstTaskPort, kLastTaskPort))});
  add_findings(PreflightResult::Level::advice, problems, advice);
  return advice;
}

network::NodeFile saved_node_file(const Config& config) {
  const auto directory = network::StateDirectory::open(
      (config.state.directory / network::kStateSubdirectory).string());
  if (!directory) return {};
  auto node = directory->read_node_file();
  return node ? *std::move(node) : network::NodeFile{};
}

host::AgentCniResult query_agent_problems(const Config& config,
                                          const std::vector<ContainerNetwork>& networks) {
  boost::asio::io_context context;
  boost::asio::thread_pool workers{1};
  host::AgentCniResult problems = host::NoAgentFlags{};
  auto checking = host::check_agent_cni(config::try_agent_options(config), networks, workers);
  boost::asio::co_spawn(context, store_result(std::move(checking), problems),
                        [&](const std::exception_ptr&) { context.stop(); });
  context.run();
  workers.join();
  return problems;
}

cli::NetworkOptions network_options(const Config& config) {
  cli::NetworkOptions options;
  for (const ContainerNetwork& one : config.networks.all) {
    options.names.push_back(one.name);
    options.v6 = options.v6 || one.subnet6.has_value();
  }
  if (!config.state.directory.empty()) options.state = config.state.directory;
  return options;
}

std::vector<PreflightResult> check_networks(const Config& config) {
  std::vector<PreflightResult> found;
  check_bgp_sessions(config, found);
  check_outside_clients(config, found);
  if (config.networks.all.empty()) return found;
  check_kernel_features(config, found);
  check_routes(config, found);
  check_packet_path(config, found);
  check_cni_setup(config, found);
  add_daemon_problems(config, found);
  if (!found.empty()) return found;
  for (const ContainerNetwork& one : config.networks.all) {
    found.push_back({PreflightResult::Level::good, one.name + ", " + one.subnet.to_string(), ""});
  }
  return found;
}

}  // namespace muster::cli
