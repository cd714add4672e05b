#include "lb/io/ipvs/kernel.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <fstream>
#include <unistd.h>

#include "base/io/kernel_features.hpp"
#include "base/text.hpp"
#include "lb/io/ipvs/guards.hpp"

namespace muster::lb::ipvs {
namespace {

struct Sysctl {
  const char* name;
  const char* value;
};
constexpr std::array kSysctls{
    // Conntrack keeps an entry of each connection: rules that ask for "established" pass the
    // answers, and masquerading is possible at all.
    Sysctl{"conntrack", "1"},
    // Packets of a connection whose backend was removed are balanced anew (udp) or refused (tcp)
    // rather than dropped without a word.
    Sysctl{"expire_nodest_conn", "1"},
    // A client's affinity ends when its backend drains, not hours later.
    Sysctl{"expire_quiescent_template", "1"},
};

/// Before 5.9 the first packet of a connection that reuses a port in TIME_WAIT is dropped if this
/// is 1, the default; from then on 0 would send it to a drained backend.
bool reuse_costs_a_packet() {
  return is_linux_older_than(5, 9);
}

Result<std::size_t> put_sysctls(bool write, std::string& detail, const std::string& folder) {
  std::vector<Sysctl> wanted{kSysctls.begin(), kSysctls.end()};
  if (reuse_costs_a_packet()) wanted.push_back({"conn_reuse_mode", "0"});
  std::size_t changed = 0;
  std::vector<std::string> refused;
  for (const auto& [name, value] : wanted) {
    const std::string path = folder + "/" + name;
    // An older kernel behaves as it does, whatever is wanted.
    if (::access(path.c_str(), F_OK) != 0 && ::access(folder.c_str(), F_OK) == 0) continue;
    std::string now;
    if (!(std::ifstream{path} >> now)) now.clear();
    if (now == value) continue;
    std::ofstream file{path};  // which by itself changes nothing
    if (file && (!write || file << value << std::flush)) {
      ++changed;
    } else {
      refused.push_back(std::string{"net.ipv4.vs."} + name + " = " + value);
    }
  }
  if (refused.empty()) return changed;
  detail = "IPVS requires " + join(refused);
  return Errc::ipvs_settings;
}

bool is_ours(const Layout& layout, const Known& known, const Vip& vip) {
  const IpAddress& address = vip.endpoint.address;
  const auto& range = layout.range(address.family());
  if ((range && range->contains(address)) || known.sets.vips.contains(vip) ||
      known.sets.addresses.contains(address)) {
    return true;
  }
  const auto holds = [&address](const Prefix& network) { return network.contains(address); };
  return std::any_of(known.networks.begin(), known.networks.end(), holds) ||
         std::any_of(known.routes.begin(), known.routes.end(),
                     [&holds](const routes::Route& route) { return holds(route.destination); });
}

}  // namespace

bool has_drained(const Destination& destination, bool reuse_sticks) {
  return destination.weight == 0 && (reuse_sticks ? destination.active : destination.open) == 0;
}

Result<void> read_services(Link& link, const Layout& layout, Known& known) {
  const auto services = link.services();
  if (!services) return services.error();
  known.services.clear();
  known.foreign.clear();
  known.idle.clear();
  known.connections.clear();
  known.open = 0;
  const bool reuse_sticks = reuse_costs_a_packet();  // for which conn_reuse_mode is 0
  for (const VirtualService& service : *services) {
    if (!is_ours(layout, known, service.vip)) {
      known.foreign.insert(service.vip);
      continue;
    }
    const auto destinations = link.destinations(service.vip);
    if (!destinations && destinations.error().value() == ESRCH) continue;  // gone meanwhile
    if (!destinations) return destinations.error();
    Kept& kept = known.services[service.vip];
    kept.scheduler = service.scheduler;
    kept.affinity_seconds = service.affinity_seconds;
    for (const Destination& destination : *destinations) {
      kept.weights[destination.endpoint] = destination.weight;
      known.connections[service.vip][destination.endpoint] = destination.connections;
      if (service.vip.protocol == Protocol::tcp) known.open += destination.open;
      if (has_drained(destination, reuse_sticks)) {
        known.idle.insert({service.vip, destination.endpoint});
      }
    }
  }
  return {};
}

Result<Known> read_kernel(const Layout& layout, Guard* guard) {
  Known known;
  auto read = guard != nullptr ? guard->read(known) : read_nft_guard(layout, known);
  if (read && guard == nullptr) read = read_iptables_guard(layout, known);
  if (!read) return read.error();
  auto route_socket = netlink::Socket::open(NETLINK_ROUTE);
  if (!route_socket) return route_socket.error();
  auto found = routes::ours(*route_socket, routes::kIpvs);
  if (!found) return found.error();
  known.routes = std::move(*found);
  auto link = Link::open();
  if (!link) return link.error();
  const auto done = read_services(*link, layout, known);
  if (!done) return done.error();
  return known;
}

Result<std::size_t> set_sysctls(std::string& detail, const std::string& folder) {
  return put_sysctls(true, detail, folder);
}

Result<std::size_t> check_sysctls(std::string& detail, const std::string& folder) {
  return put_sysctls(false, detail, folder);
}

}  // namespace muster::lb::ipvs
