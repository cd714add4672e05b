#include <algorithm>
#include <cerrno>
#include <chrono>
#include <fcntl.h>
#include <thread>
#include <unistd.h>
#include <vector>

#include "base/io/unique_fd.hpp"
#include "base/text.hpp"
#include "network/core/addresses.hpp"
#include "network/core/new_containers.hpp"
#include "network/io/cni/attachments.hpp"
#include "network/io/cni/common.hpp"
#include "network/io/cni/resolver.hpp"
#include "network/io/listeners.hpp"
#include "network/io/policy/policy_table.hpp"
#include "network/io/rules.hpp"
#include "network/io/state_directory.hpp"

namespace muster::network::cni {
namespace {

/// The daemon's files, which attach() requires.
struct NodeState {
  StateDirectory directory;
  NodeFile node;
  const NodeNetwork* network;  // points into `node`; remains valid after a move
};

std::string names_of(const NodeFile& node) {
  return node.networks.empty() ? "none" : join(node.networks, ", ", &NodeNetwork::name);
}

bool applies_labels(const NodeFile& node) {
  return node.policy_mode != PolicyMode::off || node.policy_auto;
}

Error node_file_error(const Config& config, const std::string& why) {
  return {Code::try_again, "cannot read " + config.directory + "/" + std::string{kNodeFile} + ": " +
                               why +
                               "; check that the muster daemon is running on this node and that "
                               "its configuration has [network." +
                               config.name + "]"};
}

Result<NodeState, Error> load_node_state(const Config& config) {
  auto directory = StateDirectory::open(config.directory);
  if (!directory) return node_file_error(config, directory.error().message());
  auto node = directory->read_node_file();
  if (!node) return node_file_error(config, node.error());
  NodeState state{std::move(*directory), std::move(*node), nullptr};
  state.network = state.node.find(config.name);
  if (state.network == nullptr) {
    return Error{Code::config, "overlay network '" + config.name +
                                   "' is not configured on this node; configured networks: " +
                                   names_of(state.node)};
  }
  if (!state.node.refusal.empty()) return Error{Code::try_again, state.node.refusal};
  if (applies_labels(state.node) && !config.policy_error.empty()) {
    return Error{Code::config, config.policy_error};
  }
  if (state.network->subnets.empty()) {
    return Error{Code::try_again, "this node has no subnet in overlay network '" + config.name +
                                      "' yet; try again later"};
  }
  return state;
}

/// Returns true if the mapping would receive containers' queries to the daemon. A check for
/// listeners misses this while the daemon is stopped.
bool captures_dns(const HostPort& port, const NodeFile& node) {
  constexpr std::uint16_t kDnsPort = 53;
  if (port.port.number() != kDnsPort || !port.applies_to(Family::v4)) return false;
  return std::ranges::any_of(node.networks, [&port](const NodeNetwork& network) {
    return network.name_server && (!port.address || port.address == network.name_server);
  });
}

/// Rejects a mapping that no traffic could use, or that would take over a process's port.
Result<void, Error> check_host_port(const HostPort& port, const AttachmentId& call,
                                    const Config& config, const NodeState& state) {
  // Some runtimes request each port on both `0.0.0.0` and `::`.
  const bool has_v4 = std::ranges::any_of(config.ports, [&port](const HostPort& other) {
    return other.port == port.port && other.protocol == port.protocol &&
           other.applies_to(Family::v4);
  });
  if (!has_v4 && !state.network->subnet6) {
    return Error{Code::refused, "cannot map host port " + to_string(port) +
                                    " on an IPv6 address: overlay network '" + config.name +
                                    "' has no subnet6"};
  }
  if (captures_dns(port, state.node)) {
    return Error{Code::refused, "host port " + to_string(port) +
                                    " is in use by muster's DNS server for containers; choose "
                                    "another host port"};
  }
  // The listener may be the runtime's reservation of the port for this same container.
  if (!has_listener(port) || !has_listener(port, runtime_sockets(call.container))) return {};
  const bool already_mapped =
      std::ranges::any_of(state.directory.containers(), [&](const ContainerFile& file) {
        return file.container == call.container &&
               std::ranges::find(file.ports, port) != file.ports.end();
      });
  if (already_mapped) return {};
  return Error{Code::refused,
               "host port " + to_string(port) + " is in use by a process on this node"};
}

bool host_ports_overlap(const HostPort& a, const HostPort& b) {
  if (a.port != b.port || a.protocol != b.protocol) return false;
  if (a.address && b.address) return a.address == b.address;
  return (a.applies_to(Family::v4) && b.applies_to(Family::v4)) ||
         (a.applies_to(Family::v6) && b.applies_to(Family::v6));
}

/// Waits a limited time for the exit of the containers that have one of the host ports. Mesos
/// offers a port about a second before it calls DEL. This precedes the new container's file, so
/// that a concurrent repair of the rules cannot take the port from a container that stays.
void wait_for_host_ports(const AttachmentId& call, const Config& config, netlink::Socket& routes) {
  constexpr std::chrono::seconds kMaxWait{3};
  constexpr std::chrono::milliseconds kPause{20};
  if (config.ports.empty()) return;
  const auto directory = StateDirectory::open(config.directory);
  if (!directory) return;
  const auto deadline = std::chrono::steady_clock::now() + kMaxWait;
  for (const ContainerFile& file : directory->containers()) {
    const auto shared = std::ranges::find_first_of(file.ports, config.ports, host_ports_overlap);
    if (shared == file.ports.end() || file.container == call.container) continue;
    while (std::chrono::steady_clock::now() < deadline) {
      const auto link = rtnl::find_link(routes, container_interface(file.address));
      if (!link || !*link) break;
      std::this_thread::sleep_for(kPause);
    }
  }
}

/// Clusterd's Docker executor calls the plugin for containers that Docker has attached. After an
/// error, it reports Docker's addresses. After a result, it would omit Docker's IPv6 address.
Result<void, Error> reject_docker_container(netlink::Socket& inside, const NodeNetwork& network) {
  if (!network.docker) return {};
  const auto addresses = rtnl::addresses(inside, Family::v4);
  if (!addresses) return failure(Code::io, "the container's addresses", addresses.error());
  for (const rtnl::Address& one : *addresses) {
    if (!docker_half(network.subnets.front()).contains(one.address)) continue;
    return Error{Code::refused, "Docker has already attached the container to network '" +
                                    network.name + "' as " + one.address.to_string() +
                                    "; no action is needed"};
  }
  return {};
}

/// Enables IPv6 on an interface of the process's current namespace. Runtimes often disable it by
/// default. If this fails, adding the address reports the error.
void enable_ipv6(const std::string& interface) {
  const std::string path = "/proc/sys/net/ipv6/conf/" + interface + "/disable_ipv6";
  const UniqueFd file{::open(path.c_str(), O_WRONLY | O_CLOEXEC)};
  if (file.valid()) (void)write_all(file.get(), "0");
}

/// Attaches one container, and rolls back its changes if a step fails.
class AttachOperation {
 public:
  AttachOperation(const AttachmentId& call, const Config& config, NodeState& state,
                  netlink::Socket routes, Rules rules)
      : call_{call},
        config_{config},
        state_{state},
        network_{*state.network},
        routes_{std::move(routes)},
        rules_{std::move(rules)} {}

  Result<Attachment, Error> run(const Sandbox& sandbox) {
    // This must precede the entry into the container's namespace.
    if (auto done = open_policy_table(); !done) return done.error();
    auto inside = sandbox.enter();
    if (!inside) return failure(Code::unknown_container, call_.sandbox, inside.error());
    if (auto done = reject_docker_container(*inside, network_); !done) return done.error();
    const auto own = rtnl::find_link(*inside, call_.interface);
    if (!own) return failure(Code::io, call_.interface, own.error());
    const auto is_peer = [&own](const rtnl::Link& link) {
      return link.index == (*own)->peer && link.peer == (*own)->index;
    };
    if (*own && !finish_removal(is_peer)) {
      // The interface may have been deleted in the meantime.
      const auto still = rtnl::find_link(*inside, call_.interface);
      if (!still) return failure(Code::io, call_.interface, still.error());
      if (*still) {
        return Error{Code::refused,
                     "the container already has an interface named " + call_.interface};
      }
    }
    auto reserved = reserve(sandbox);
    if (!reserved) {
      // Retry even if no marked interface is left: detach() may have just deleted the last one.
      (void)finish_removal([](const rtnl::Link&) { return true; });
      reserved = reserve(sandbox);
    }
    if (!reserved) return reserved.error();
    auto done = finish(*inside);
    if (!done) roll_back();
    return done;
  }

 private:
  /// In mode `auto`, a container with a group does not wait for the daemon to turn policy on. The
  /// table that it creates must then follow all later containers, which may reuse its address.
  Result<void, Error> open_policy_table() {
    if (!applies_labels(state_.node)) return {};
    auto table = PolicyTable::open();
    if (!table) return failure(Code::io, "netlink", table.error());
    if (state_.node.policy_mode == PolicyMode::off) {
      if (!config_.policy && !table->exists()) return {};
      state_.node.policy_mode = PolicyMode::enforce;
    }
    policy_.emplace(std::move(*table));
    return {};
  }

  /// Deletes the matching interfaces that detach() marked for removal. Returns true if there were
  /// any.
  template <class Predicate>
  bool finish_removal(Predicate matches) {
    const auto all = rtnl::links(routes_, "veth");
    bool any = false;
    for (const rtnl::Link& link : all ? *all : std::vector<rtnl::Link>{}) {
      const auto address = parse_container_interface(link.name);
      if (link.alias != links::kDeletingAlias || !address || !matches(link)) continue;
      rules_.forget_udp_flows_of(*address);  // detach() may not have done it yet
      if (network_.subnet6) {
        rules_.forget_udp_flows_of(container_address6(*network_.subnet6, *address));
      }
      any = rtnl::remove_link(routes_, link.index).has_value() || any;
    }
    return any;
  }

  Result<void, Error> reserve(const Sandbox& sandbox) {
    if (config_.request.ips.empty()) {
      if (policy_ && reserve_next(sandbox, true)) return {};
      return reserve_next(sandbox, false);
    }
    const auto address = address_to_reserve(network_, config_.request.ips);
    if (!address) return Error{Code::refused, address.error()};
    const auto made = create_link(v4_to_number(*address), sandbox);
    if (made) return {};
    if (made.error().value() != EEXIST) return creation_error(made.error());
    return Error{Code::refused, "cannot assign the requested address " +
                                    config_.request.ips.front().to_string() +
                                    ": another container uses it"};
  }

  Error creation_error(const ErrorCode& error) const {
    return failure(Code::io, "cannot create the container's interface", error, routes_.detail());
  }

  MacAddress mac_for(const IpAddress& address) const {
    return config_.request.mac.value_or(links::mac_for(address));
  }

  /// Reserves the first free address after the most recently allocated one by creating its
  /// interface. With `skip_recent`, skips the addresses that other nodes may still associate with
  /// the group of a previous container.
  Result<void, Error> reserve_next(const Sandbox& sandbox, bool skip_recent) {
    const std::uint32_t last = state_.directory.last_allocated(config_.name);
    std::uint32_t taken = 0;
    for (const Prefix& subnet : network_.subnets) {
      const AddressRange range = container_range(subnet, network_.docker);
      const bool resumes = last >= range.first && last < range.last;
      const std::uint32_t start = resumes ? last + 1 - range.first : 0;
      for (std::uint32_t i = 0; i < range.size(); ++i) {
        const std::uint32_t number = range.first + (start + i) % range.size();
        if (skip_recent && state_.directory.was_released_recently(v4_from_number(number))) continue;
        const auto made = create_link(number, sandbox);
        if (made) {
          state_.directory.set_last_allocated(config_.name, number);
          return {};
        }
        if (made.error().value() != EEXIST) return creation_error(made.error());
      }
      taken += range.size();
    }
    return Error{Code::try_again, "all " + std::to_string(taken) +
                                      " addresses of this node in overlay network '" +
                                      config_.name + "' are in use"};
  }

  Result<void> create_link(std::uint32_t number, const Sandbox& sandbox) {
    const IpAddress address = v4_from_number(number);
    auto done = links::create(routes_, {.name = container_interface(address),
                                        .peer_name = call_.interface,
                                        .peer_namespace = sandbox.fd(),
                                        .mtu = network_.mtu,
                                        .peer_mac = mac_for(address)});
    if (!done) return done;
    file_ = {.network = config_.name,
             .container = call_.container,
             .interface = call_.interface,
             .address = address,
             .address6 = {},
             .ports = config_.ports,
             .since = std::chrono::floor<std::chrono::seconds>(std::chrono::system_clock::now())};
    file_.delays_reuse = policy_.has_value();
    if (config_.policy) {
      file_.group = config_.policy->group;
      file_.allow = allow_label(*config_.policy);
    } else if (has_task_labels(state_.node, config_.name)) {
      file_.is_held = !state_.directory.has_open_starts(config_.name);
    }
    if (network_.subnet6) file_.address6 = container_address6(*network_.subnet6, address);
    return {};
  }

  Result<Attachment, Error> finish(netlink::Socket& inside) {
    const auto link = rtnl::find_link(routes_, container_interface(file_.address));
    const auto own = rtnl::find_link(inside, call_.interface);
    if (!link || !own || !*link || !*own) {
      return Error{Code::unknown_container, "the container exited while it was being attached"};
    }
    link_ = (*link)->index;
    if (auto done = links::set_alias(routes_, link_, interface_alias(call_)); !done) {
      return failure(Code::io, "cannot set the alias of the container's interface", done.error());
    }
    if (auto done = open_ports(); !done) return done.error();
    if (auto done = apply_policy(); !done) return done.error();  // while the link is still down
    const std::vector<links::LinkAddresses> ends = link_ends();
    const bool by_loopback = !file_.ports.empty();
    auto done = links::set_up_node(routes_, link_, ends, by_loopback);
    if (file_.address6) enable_ipv6(call_.interface);
    if (done) done = links::set_up_container(inside, **own, ends);
    if (!done) return failure(Code::io, "cannot set up the container's interface", done.error());
    wait_until_usable(inside);
    // On recent kernels, a query makes the interface report its new operational state immediately.
    (void)rtnl::find_link(inside, call_.interface);
    return attachment();
  }

  Result<void, Error> apply_policy() {
    if (!policy_) return {};
    const auto done = policy_->add(state_.node, file_, state_.directory);
    if (done) return {};
    return failure(Code::io, "cannot apply the container's network policy", done.error(),
                   policy_->socket().detail());
  }

  Result<void, Error> open_ports() {
    const auto previous = state_.directory.container(container_interface(file_.address));
    if (auto done = state_.directory.write(file_); !done) {
      return failure(Code::io, config_.directory, done.error());
    }
    const auto changes =
        rules_.reconcile(state_.node, [this] { return state_.directory.containers(); });
    if (!changes) return failure(Code::io, "nftables", changes.error(), rules_.detail());
    // The address's previous container may have exited without a DEL. Its ports are closed after
    // reconcile(), because a concurrent rebuild of the tables may have restored them.
    if (previous) (void)rules_.close_ports(*previous);
    if (file_.ports.empty()) return {};
    const auto done = rules_.open_ports(file_, owner_lookup(routes_, state_.directory, call_));
    if (done) return {};
    if (done.error().value() != EADDRINUSE) {
      return failure(Code::io, "cannot create the host port mappings", done.error(),
                     rules_.detail());
    }
    const auto& [port, holder] = rules_.last_conflict();
    return Error{Code::refused, "host port " + port + " is already mapped to container " + holder};
  }

  std::vector<links::LinkAddresses> link_ends() const {
    std::vector<links::LinkAddresses> ends{
        {file_.address, node_address(network_.subnets.front()), network_.cluster}};
    if (file_.address6) {
      ends.push_back({*file_.address6, node_address(*network_.subnet6), *network_.cluster6});
    }
    return ends;
  }

  /// The end that came up first drops packets until the kernel detects the carrier, and an IPv6
  /// address receives none until it has its local route. Without this wait, the first connection
  /// could be delayed by a one-second retransmission, or fail with "No route to host".
  void wait_until_usable(netlink::Socket& inside) {
    constexpr std::chrono::microseconds kPause{200};
    constexpr int kPauses = 2500;
    const auto has_ipv6_routes = [&] {
      return !file_.address6 || (rtnl::is_local(routes_, node_address(*network_.subnet6)) &&
                                 rtnl::is_local(inside, *file_.address6));
    };
    for (int i = 0; i < kPauses; ++i) {
      const auto link = rtnl::find_link(routes_, container_interface(file_.address));
      if (!link || !*link || ((*link)->is_up && has_ipv6_routes())) return;
      std::this_thread::sleep_for(kPause);
    }
  }

  Attachment attachment() {
    Attachment out{.interface = call_.interface,
                   .node_interface = container_interface(file_.address),
                   .mac = format_mac_address(mac_for(file_.address)),
                   .sandbox = call_.sandbox,
                   .address = file_.address,
                   .gateway = node_address(network_.subnets.front()),
                   .address6 = file_.address6,
                   .gateway6 = {},
                   .dns = container_dns(network_, config_.dns, host_dns(routes_, network_))};
    if (network_.subnet6) out.gateway6 = node_address(*network_.subnet6);
    return out;
  }

  void roll_back() {
    (void)rules_.close_ports(file_);
    state_.directory.remove(file_);
    if (link_ != 0) (void)rtnl::remove_link(routes_, link_);
  }

  const AttachmentId& call_;
  const Config& config_;
  NodeState& state_;
  const NodeNetwork& network_;
  netlink::Socket routes_;
  Rules rules_;
  std::optional<PolicyTable> policy_;  // empty if policy is off
  ContainerFile file_{.network = {},
                      .container = {},
                      .interface = {},
                      .address = v4_from_number(0),
                      .address6 = {},
                      .ports = {},
                      .since = {}};
  std::uint32_t link_ = 0;
};

}  // namespace

Result<Attachment, Error> attach(const AttachmentId& call, const Config& config) {
  auto routes = netlink::Socket::open(NETLINK_ROUTE);
  if (!routes) return failure(Code::io, "netlink", routes.error());
  wait_for_host_ports(call, config, *routes);  // first, because the node file may change meanwhile
  auto state = load_node_state(config);
  if (!state) return state.error();
  const auto sandbox = Sandbox::open(call.sandbox);
  if (!sandbox) {
    return Error{Code::unknown_container, "cannot use the container's network namespace " +
                                              call.sandbox + ": " + sandbox.error()};
  }
  for (const HostPort& port : config.ports) {
    if (auto usable = check_host_port(port, call, config, *state); !usable) return usable.error();
  }
  auto rules = Rules::open();
  if (!rules) return failure(Code::io, "netlink", rules.error());
  return AttachOperation{call, config, *state, std::move(*routes), std::move(*rules)}.run(*sandbox);
}

}  // namespace muster::network::cni
