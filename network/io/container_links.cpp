#include "network/io/container_links.hpp"

#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <map>
#include <net/if.h>
#include <set>
#include <utility>

#include <linux/if_link.h>
#include <linux/neighbour.h>
#include <linux/rtnetlink.h>

#include "network/core/addresses.hpp"
#include "network/core/previous_ranges.hpp"
#include "network/io/links.hpp"
#include "network/io/tunnel_messages.hpp"

namespace muster::network {
namespace {

struct ContainerLink {
  IpAddress container;
  bool is_up = false;
  bool has_carrier = false;
  std::map<Family, IpAddress> gateways = {};
  std::set<IpAddress> routes = {};  // host routes through the link
  bool has_link_local = false;
  bool has_neighbor6 = false;
};
using LinksByIndex = std::map<std::uint32_t, ContainerLink>;

/// An interrupted dump is an error here: acting on a partial list would "repair" intact links.
template <class Header, class Visitor>
Result<void> dump_all(netlink::Socket& socket, std::uint16_t type, const Header& header,
                      Visitor visit) {
  netlink::Writer out;
  out.begin(type, NLM_F_REQUEST | NLM_F_DUMP, socket.next_sequence(), header);
  out.end();
  return socket.request(out.bytes(), [&visit](const netlink::Message& message) {
    if (const auto fixed = message.fixed<Header>()) {
      visit(*fixed, message.attributes(sizeof(Header)));
    }
  });
}

Result<void> read_container_links(netlink::Socket& socket, LinksByIndex& found) {
  return dump_all(
      socket, RTM_GETLINK, ifinfomsg{}, [&](const ifinfomsg& info, netlink::Bytes link) {
        const auto address = parse_container_interface(netlink::find(link, IFLA_IFNAME).text());
        // The carrier first comes up after muster-cni has configured the node's end.
        const bool was_attached = netlink::find(link, IFLA_CARRIER_UP_COUNT).u32().value_or(0) > 0;
        if (!address || !was_attached ||
            netlink::find(link, IFLA_IFALIAS).text() == links::kDeletingAlias) {
          return;
        }
        found.emplace(static_cast<std::uint32_t>(info.ifi_index),
                      ContainerLink{.container = *address,
                                    .is_up = (info.ifi_flags & IFF_UP) != 0,
                                    .has_carrier = netlink::find(link, IFLA_CARRIER).u8() == 1});
      });
}

Result<void> read_link_entries(netlink::Socket& socket, bool dual_stack, LinksByIndex& found) {
  const auto attribute_address = [](netlink::Bytes attributes, std::uint16_t type) {
    return tunnel::address_from_bytes(netlink::find(attributes, type).value);
  };
  const auto note_address = [&](const ifaddrmsg& header, netlink::Bytes attributes) {
    const auto link = found.find(header.ifa_index);
    const auto address = attribute_address(attributes, IFA_ADDRESS);
    if (link == found.end() || !address) return;
    if (!address->is_link_local()) {
      link->second.gateways.try_emplace(address->family(), *address);
    } else if (address->is_v6()) {
      link->second.has_link_local = true;
    }
  };
  const auto note_route = [&](const rtmsg& header, netlink::Bytes attributes) {
    const auto link = found.find(netlink::find(attributes, RTA_OIF).u32().value_or(0));
    const auto to = attribute_address(attributes, RTA_DST);
    if (link != found.end() && to && header.rtm_table == RT_TABLE_MAIN) {
      link->second.routes.insert(*to);
    }
  };
  const auto note_neighbor = [&](const ndmsg& header, netlink::Bytes) {
    const auto link = found.find(static_cast<std::uint32_t>(header.ndm_ifindex));
    if (link != found.end() && (header.ndm_state & NUD_PERMANENT) != 0) {
      link->second.has_neighbor6 = true;
    }
  };
  auto done = dump_all(socket, RTM_GETADDR, ifaddrmsg{}, note_address);
  if (done) done = dump_all(socket, RTM_GETROUTE, rtmsg{}, note_route);
  ndmsg neighbors{};
  neighbors.ndm_family = tunnel::address_family(Family::v6);
  if (done && dual_stack) done = dump_all(socket, RTM_GETNEIGH, neighbors, note_neighbor);
  return done;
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
    if (link.is_up) return;
    ifinfomsg info{};
    info.ifi_index = static_cast<int>(index_);
    info.ifi_flags = info.ifi_change = IFF_UP;
    out_.begin(RTM_NEWLINK, NLM_F_REQUEST, socket_.next_sequence(), info);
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
      tunnel::write_address(out_, socket_, index_, *gateway, true);
      ++count_;
    }
    // The container's MAC address may be any, so a lost neighbor entry is left to ARP and neighbor
    // discovery. The kernel needs a link-local address for the latter.
    if (address.is_v6() && !link_.has_neighbor6 && !link_.has_link_local) {
      tunnel::write_address(out_, socket_, index_, *IpAddress::parse("fe80::1"), true);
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
    rtmsg header{};
    header.rtm_family = tunnel::address_family(address.family());
    header.rtm_dst_len = Prefix::whole(address).length;
    header.rtm_table = RT_TABLE_MAIN;
    header.rtm_protocol = RTPROT_STATIC;
    header.rtm_scope = RT_SCOPE_LINK;
    header.rtm_type = RTN_UNICAST;
    out_.begin(RTM_NEWROUTE, NLM_F_REQUEST | NLM_F_CREATE | NLM_F_REPLACE, socket_.next_sequence(),
               header);
    out_.attribute(RTA_DST, address.octets());
    // The kernel accepts a new IPv6 address as a source only after a delay.
    if (address.is_v4()) out_.attribute(RTA_PREFSRC, source.octets());
    out_.u32(RTA_OIF, index_);
    out_.end();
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
  container.has_host_ports = !file->ports.empty();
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
  return links::each_route(socket, Family::v4, [&](const rtmsg& route, netlink::Bytes attributes) {
    const auto bridge = bridges.find(netlink::find(attributes, RTA_OIF).u32().value_or(0));
    const auto to = tunnel::address_from_bytes(netlink::find(attributes, RTA_DST).value);
    const bool in_use =
        route.rtm_type == RTN_UNICAST && (route.rtm_flags & (RTNH_F_LINKDOWN | RTNH_F_DEAD)) == 0;
    if (bridge == bridges.end() || !to || !in_use) return;
    containers.push_back({.address = *to,
                          .interface = bridge->second,
                          .id = "all Docker containers on " + bridge->second});
  });
}

}  // namespace

Result<ContainerLinks> repair_container_links(netlink::Socket& socket, const NodeFile& node,
                                              const std::vector<ContainerFile>& files) {
  std::map<IpAddress, const ContainerFile*> files_by_address;
  bool dual_stack = false;
  for (const ContainerFile& file : files) {
    files_by_address.emplace(file.address, &file);
    dual_stack = dual_stack || file.address6.has_value();
  }
  LinksByIndex found;
  auto done = read_container_links(socket, found);
  if (done && !found.empty()) done = read_link_entries(socket, dual_stack, found);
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
