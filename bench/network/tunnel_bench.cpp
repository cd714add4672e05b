// Measures the overlay network's kernel programming with many nodes, for `bench/run network`.
//
//   tunnel_bench program NODE NODES ROUNDS
//       Configures this network namespace as node NODE, as the daemon would. Times ROUNDS full
//       installations and then updates of one node. The kernel state remains afterwards.
//   tunnel_bench direct NODE
//       Configures this network namespace as node 1 or 2, with a direct route to the other. The
//       other node's eth0 must have the MAC address of its tunnel.
//   tunnel_bench save FILE NODES
//       Writes the subnets of NODES nodes in the daemon's state file format.
//
// Node 203, for example, has the address 10.71.1.3 on eth0 and the subnet 9.1.3.0/24.

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <ctime>
#include <net/if.h>
#include <span>
#include <stdexcept>
#include <string>
#include <vector>

#include "base/io/nft/owned_table.hpp"
#include "base/io/nft/table_names.hpp"
#include "base/io/state_file.hpp"
#include "cluster/core/subnets.hpp"
#include "network/core/direct_routes.hpp"
#include "network/core/tunnel_plan.hpp"
#include "network/io/overlay/overlay_reconciler.hpp"

namespace muster::network {
namespace {

using Steady = std::chrono::steady_clock;
using Micros = std::chrono::duration<double, std::micro>;

constexpr unsigned kNodesPerBlock = 200;
constexpr std::uint32_t kLinkMtu = 1500;
constexpr std::uint16_t kPort = 64000;
constexpr int kChanges = 500;

IpAddress address_of(unsigned node) {
  return IpAddress{IpAddress::V4{10, 71, static_cast<std::uint8_t>((node - 1) / kNodesPerBlock),
                                 static_cast<std::uint8_t>((node - 1) % kNodesPerBlock + 1)}};
}

Prefix subnet_of(unsigned node) {
  const IpAddress::V4 at = address_of(node).v4();
  return {IpAddress{IpAddress::V4{9, at[2], at[3], 0}}, kNodeSubnetLength};
}

ContainerNetwork network() {
  return {.name = "dcos", .subnet = *Prefix::parse("9.0.0.0/8"), .subnet6 = {}, .docker = false};
}

/// Node `changed` gets a different subnet; 0 changes no node.
OverlaySpec make_spec(unsigned self, unsigned nodes, unsigned changed) {
  TunnelInput input{.self = address_of(self),
                    .port = kPort,
                    .link_mtu = kLinkMtu,
                    .networks = {network()},
                    .subnets = {},
                    .announced_mtus = {},
                    .measured_mtus = {}};
  for (unsigned node = 1; node <= nodes; ++node) {
    const unsigned subnet_number = node == changed ? node + 40 * kNodesPerBlock : node;
    input.subnets.push_back({network().name, subnet_of(subnet_number), address_of(node)});
  }
  OverlaySpec spec{.plan = plan_tunnel(input),
                   .networks = input.networks,
                   .local_subnets = {subnet_of(self)},
                   .node = {},
                   .directory = {}};
  spec.node.networks.push_back({.name = network().name,
                                .cluster = network().subnet,
                                .cluster6 = {},
                                .subnets = spec.local_subnets,
                                .subnet6 = {},
                                .docker = false,
                                .mtu = static_cast<std::uint16_t>(spec.plan.mtu),
                                .name_server = {}});
  return spec;
}

double percentile(std::vector<double> values, std::size_t percent) {
  std::ranges::sort(values);
  return values[(values.size() - 1) * percent / 100];
}

double cpu_micros() {
  timespec now{};
  ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
  return static_cast<double>(now.tv_sec) * 1e6 + static_cast<double>(now.tv_nsec) / 1e3;
}

/// Removes all overlay state from the kernel.
void remove_overlay() {
  auto tunnel = Tunnel::open();
  auto tables = netlink::Socket::open(NETLINK_NETFILTER);
  const bool removed = tunnel && tunnel->remove() && tables &&
                       nft::remove_tables(*tables, nft::kTunnelTable) &&
                       nft::remove_tables(*tables, nft::kContainerTable);
  if (!removed) throw std::runtime_error{"the tunnel cannot be removed"};
}

std::size_t reconcile(OverlayReconciler& kernel, const OverlaySpec& spec, bool verify) {
  const ReconcileResult outcome =
      kernel.reconcile(spec, verify ? Reread::everything : Reread::nothing);
  if (!outcome.ready) throw std::runtime_error{outcome.error};
  return outcome.changed;
}

void program(unsigned self, unsigned nodes, int rounds) {
  const OverlaySpec spec = make_spec(self, nodes, 0);
  std::vector<double> times;
  std::vector<double> cpu;
  for (int i = 0; i < rounds; ++i) {
    remove_overlay();
    OverlayReconciler kernel;
    const double before = cpu_micros();
    const auto began = Steady::now();
    reconcile(kernel, spec, true);
    times.push_back(Micros{Steady::now() - began}.count());
    cpu.push_back(cpu_micros() - before);
  }
  OverlayReconciler kernel;
  reconcile(kernel, spec, true);
  const OverlaySpec other = make_spec(self, nodes, nodes);
  std::vector<double> changes;
  std::vector<double> change_cpu;
  std::size_t max_entries = 0;
  for (int i = 0; i < (nodes > 2 ? kChanges : 0); ++i) {
    const double before = cpu_micros();
    const auto began = Steady::now();
    max_entries = std::max(max_entries, reconcile(kernel, i % 2 == 0 ? other : spec, false));
    changes.push_back(Micros{Steady::now() - began}.count());
    change_cpu.push_back(cpu_micros() - before);
  }
  std::printf("{\"ms\": %.3f, \"cpu_ms\": %.3f", percentile(times, 50) / 1e3,
              percentile(cpu, 50) / 1e3);
  if (!changes.empty()) {
    std::printf(", \"change_p50_ms\": %.3f, \"change_cpu_p99_ms\": %.3f, \"entries\": %zu",
                percentile(changes, 50) / 1e3, percentile(change_cpu, 99) / 1e3, max_entries);
  }
  std::puts("}");
}

void program_direct(unsigned self) {
  OverlaySpec spec = make_spec(self, 2, 0);
  const IpAddress other = address_of(3 - self);
  spec.node.direct_interface = "eth0";
  spec.uplink = ::if_nametoindex("eth0");
  spec.direct_senders = DirectSenders{{tunnel_mac(other)}, true};
  add_direct_routes(spec.plan, direct_counterparts(routes_by_node(spec.plan).at(other), {other, {}},
                                                   spec.uplink, spec.plan.mtu));
  OverlayReconciler kernel;
  reconcile(kernel, spec, true);
}

void save(const std::string& file, unsigned nodes) {
  cluster::SubnetMap subnets;
  const auto now = std::chrono::floor<std::chrono::seconds>(std::chrono::system_clock::now());
  for (unsigned node = 1; node <= nodes; ++node) {
    subnets.emplace(cluster::SubnetKey{network().name, subnet_of(node)},
                    cluster::SubnetRecord{address_of(node), now.time_since_epoch().count(), {}});
  }
  if (!replace_file(file, cluster::save_subnets(subnets))) throw std::runtime_error{file};
}

int run(std::span<char*> arguments) {
  const std::string verb = arguments.size() > 1 ? arguments[1] : "";
  const auto number = [&](std::size_t at) {
    return static_cast<unsigned>(std::stoul(arguments[at]));
  };
  if (verb == "program" && arguments.size() == 5) {
    program(number(2), number(3), static_cast<int>(number(4)));
  } else if (verb == "direct" && arguments.size() == 3) {
    program_direct(number(2));
  } else if (verb == "save" && arguments.size() == 4) {
    save(arguments[2], number(3));
  } else {
    std::fprintf(stderr, "usage: see bench/network/tunnel_bench.cpp\n");
    return 2;
  }
  return 0;
}

}  // namespace
}  // namespace muster::network

int main(int argc, char** argv) {
  try {
    return muster::network::run({argv, static_cast<std::size_t>(argc)});
  } catch (const std::exception& error) {
    std::fprintf(stderr, "tunnel_bench: %s\n", error.what());
    return 1;
  }
}
