#include "network/io/overlay/container_links.hpp"

#include <algorithm>
#include <cstdint>
#include <map>
#include <net/if.h>
#include <set>
#include <utility>

#include "network/core/addresses.hpp"
#include "network/core/previous_ranges.hpp"
#include "network/io/links.hpp"

namespace muster::network {
namespace {

struct ContainerLink {
  IpAddress container;
  bool is_up = false;
  bool has_carrier = false;
  bool is_altered = false;  // it has a bridge, another MAC address or no ARP
  std::map<Family, IpAddress> gateways = {};
  std::set<IpAddress> routes = {};  // host routes through the link
  bool has_link_local = false;
};
using LinksByIndex = std::map<std::uint32_t, ContainerLink>;

Result<void> read_container_links(netlink::Socket& socket, LinksByIndex& found) {
  const auto veths = rtnl::links(socket, "veth");
  if (!veths) return veths.error();
  for (const rtnl::Link& link : *veths) {
    const auto address = parse_container_interface(link.name);
    // The carrier first comes up after muster-cni has configured the node's end.
    if (!address || !link.had_carrier || link.alias == links::kDeletingAlias) continue;
    const bool is_altered = link.master != 0 || (link.flags & IFF_NOARP) != 0 ||
                            !std::ranges::equal(link.mac, links::kNodeMac);
    found.emplace(link.index, ContainerLink{*address, (link.flags & IFF_UP) != 0, link.has_carrier,
                                            is_altered});
  }
  return {};
}

Result<void> read_link_entries(netlink::Socket& socket, LinksByIndex& found) {
  const auto addresses = rtnl::addresses(socket, std::nullopt);
  if (!addresses) return addresses.error();
  for (const rtnl::Address& one : *addresses) {
    const auto link = found.find(one.link);
    if (link == found.end()) continue;
    if (!one.address.is_link_local()) {
      link->second.gateways.try_emplace(one.address.family(), one.address);
    } else if (one.address.is_v6()) {
      link->second.has_link_local = true;
    }
  }
  const auto has_link = [&found](const rtnl::Route& route) { return found.contains(route.link); };
  for (const Family family : {Family::v4, Family::v6}) {
    const auto routes = rtnl::routes(socket, family, {.table = RT_TABLE_MAIN, .keep = has_link});
    if (!routes) return routes.error();
    for (const rtnl::Route& route : *routes) {
      found.at(route.link).routes.insert(route.destination.address);
    }
  }
  return {};
}

/// Returns the gateway that muster-cni assigns with `address`, or nothing if the address is not in
/// this node's subnets.
std::optional<IpAddress> gateway_for(const NodeFile& node, const IpAddress& address) {
  for (const NodeNetwork& network : node.networks) {
    if (network.subnet6 && network.subnet6->contains(address)) {
      return node_address(*network.subnet6);
    }
    for (const Prefix& subnet : network.subnets) {
      if (subnet.contains(address)) return node_address(network.subnets.front());
    }
  }
  return std::nullopt;
}

/// Collects and sends the messages that restore one link.
class LinkRepair {
 public:
  LinkRepair(netlink::Socket& socket, std::uint32_t index, const ContainerLink& link)
      : socket_{socket}, index_{index}, link_{link} {
    if (link.is_up && !link.is_altered) return;
    rtnl::begin_link_change(out_, socket_, index_, IFF_UP, IFF_NOARP);
    out_.attribute(IFLA_ADDRESS, links::kNodeMac);
    out_.u32(IFLA_MASTER, 0);
    out_.end();
    ++count_;
  }

  /// Restores the entries for one of the container's addresses.
  void restore(const NodeFile& node, const IpAddress& address) {
    const auto present = link_.gateways.find(address.family());
    const bool has_gateway = present != link_.gateways.end();
    const auto gateway = has_gateway ? std::optional{present->second} : gateway_for(node, address);
    if (!gateway) return;
    if (!has_gateway) {
      rtnl::write_address(out_, socket_, RTM_NEWADDR, index_, *gateway);
      ++count_;
    }
    // Neighbor discovery needs a link-local address.
    if (address.is_v6() && !link_.has_link_local) {
      rtnl::write_address(out_, socket_, RTM_NEWADDR, index_, *IpAddress::parse("fe80::1"));
      ++count_;
    }
    if (!link_.routes.contains(address)) add_route(address, *gateway);
  }

  /// Returns the number of restored entries.
  Result<std::size_t> send() {
    if (count_ == 0) return count_;
    out_.flag_last(NLM_F_ACK);
    const auto done = socket_.transact(out_.bytes());
    if (!done) return done.error();
    return count_;
  }

 private:
  void add_route(const IpAddress& address, const IpAddress& source) {
    rtnl::Route route{
        .destination = Prefix::whole(address), .link = index_, .scope = RT_SCOPE_LINK};
    // The kernel accepts a new IPv6 address as a source only after a delay.
    if (address.is_v4()) route.source = source;
    rtnl::write_route(out_, socket_, RTM_NEWROUTE, NLM_F_CREATE | NLM_F_REPLACE, route);
    ++count_;
  }

  netlink::Socket& socket_;
  std::uint32_t index_;
  const ContainerLink& link_;
  netlink::Writer out_;
  std::size_t count_ = 0;
};

LocalContainer describe_container(const ContainerLink& link, const ContainerFile* file) {
  LocalContainer container{.address = link.container,
                           .interface = container_interface(link.container)};
  if (const auto gateway = link.gateways.find(Family::v4); gateway != link.gateways.end()) {
    container.gateway = gateway->second;
  }
  container.has_carrier = link.has_carrier || !link.is_up;
  if (file == nullptr) return container;
  container.address6 = file->address6;
  container.id = file->container;
  container.has_group = !file->group.empty();
  return container;
}

/// Adds the bridges of `muster network docker` that have containers, and therefore a carrier.
Result<void> add_docker_bridges(netlink::Socket& socket, const NodeFile& node,
                                std::vector<LocalContainer>& containers) {
  std::map<std::uint32_t, std::string> bridges;
  for (const NodeNetwork& network : node.networks) {
    const std::string name = "d-" + std::string{configured_name(network.name)};
    const std::uint32_t index = network.docker ? ::if_nametoindex(name.c_str()) : 0;
    if (index != 0) bridges.emplace(index, name);
  }
  if (bridges.empty()) return {};
  const auto is_in_use = [&bridges](const rtnl::Route& route) {
    return bridges.contains(route.link) && route.destination.length > 0 && route.is_up();
  };
  const auto routes = rtnl::routes(socket, Family::v4, {.type = RTN_UNICAST, .keep = is_in_use});
  if (!routes) return routes.error();
  for (const rtnl::Route& route : *routes) {
    const std::string& name = bridges.at(route.link);
    const auto ports = rtnl::links(socket, "", route.link);
    if (!ports) return ports.error();
    containers.push_back({.address = route.destination.address,
                          .interface = name,
                          .id = "all Docker containers on " + name,
                          .count = static_cast<unsigned>(ports->size())});
  }
  return {};
}

}  // namespace

Result<ContainerLinks> repair_container_links(netlink::Socket& socket, const NodeFile& node,
                                              const std::vector<ContainerFile>& files) {
  std::map<IpAddress, const ContainerFile*> files_by_address;
  for (const ContainerFile& file : files) files_by_address.emplace(file.address, &file);
  LinksByIndex found;
  auto done = read_container_links(socket, found);
  if (done && !found.empty()) done = read_link_entries(socket, found);
  if (!done) return done.error();
  ContainerLinks result;
  for (const auto& [index, link] : found) {
    LocalContainer container = describe_container(link, files_by_address[link.container]);
    LinkRepair repair{socket, index, link};
    repair.restore(node, container.address);
    if (container.address6 && gateway_for(node, *container.address6)) {
      repair.restore(node, *container.address6);
    }
    const auto repaired = repair.send();
    if (repaired) {
      result.repaired += *repaired;
    } else if (::if_nametoindex(container.interface.c_str()) != index) {
      continue;  // the container has exited in the meantime
    } else if (result.error.empty()) {
      result.error = "cannot restore the route to container " + container.address.to_string() +
                     ": " + repaired.error().message();
    }
    result.containers.push_back(std::move(container));
  }
  done = add_docker_bridges(socket, node, result.containers);
  if (!done) return done.error();
  std::ranges::sort(result.containers, {}, &LocalContainer::address);
  return result;
}

}  // namespace muster::network
