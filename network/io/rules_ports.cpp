#include <algorithm>
#include <cerrno>
#include <map>
#include <set>

#include "base/io/conntrack.hpp"
#include "base/io/nft/fields.hpp"
#include "base/io/nft/tables.hpp"
#include "network/io/links.hpp"
#include "network/io/rules.hpp"
#include "network/io/rules_schema.hpp"

// The host ports of containers: their map elements and their conntrack entries.
namespace muster::network {
namespace {

bool equal_bytes(netlink::Bytes left, netlink::Bytes right) {
  return std::equal(left.begin(), left.end(), right.begin(), right.end());
}

/// The kernel's element for the key of an entry.
struct ElementState {
  bool exists = false;
  bool same_value = false;
  std::optional<Endpoint> target;
};

/// A missing table has no elements.
Result<ElementState> find_element(netlink::Socket& socket, const ContainerElement& entry) {
  ElementState found;
  const auto done = nft::dump_set(
      socket, entry.family, kContainerTable, entry.set, [&](const netlink::Message& message) {
        nft::each_element(message, [&](netlink::Bytes element) {
          const netlink::Bytes key = nft::data_of(element, NFTA_SET_ELEM_KEY);
          if (!equal_bytes(key, entry.element.key.bytes())) return;
          found.exists = true;
          netlink::Bytes value = nft::data_of(element, NFTA_SET_ELEM_DATA);
          found.same_value =
              !entry.element.value || equal_bytes(value, entry.element.value->bytes());
          found.target = nft::read_endpoint(value, entry.family);
        });
      });
  if (!done && done.error().value() != ENOENT) return done.error();
  return found;
}

/// Removes and adds entries in one transaction.
Result<void> commit_entries(netlink::Socket& socket, const std::vector<ContainerElement>& removed,
                            const std::vector<ContainerElement>& added) {
  if (removed.empty() && added.empty()) return {};
  netlink::Writer out;
  nft::begin_batch(out, socket.next_sequence());
  write_entries(out, socket, true, removed);
  write_entries(out, socket, false, added);
  return nft::commit(socket, out);
}

/// An element of a host port map, as read from the kernel.
struct MappedPort {
  ContainerElement entry;
  IpAddress container;
};

std::optional<MappedPort> read_mapped_port(netlink::Bytes element, Family family, Protocol protocol,
                                           bool by_address) {
  netlink::Bytes key = nft::data_of(element, NFTA_SET_ELEM_KEY);
  netlink::Bytes value = nft::data_of(element, NFTA_SET_ELEM_DATA);
  const auto address = by_address ? nft::read_address(key, family) : std::nullopt;
  const auto port = key.size() < 2 ? std::nullopt : Port::from(key[0] * 256U + key[1]);
  const auto target = nft::read_endpoint(value, family);
  if (!port || !target) return std::nullopt;
  return MappedPort{port_element({protocol, address, *port, target->port}, target->address),
                    target->address};
}

/// Returns the mappings that use a port of `wanted` in the other kind of map: those for one address
/// if the wanted mapping is for all addresses, and the reverse. The kernel detects only equal keys.
Result<std::vector<MappedPort>> find_overlaps(netlink::Socket& socket,
                                              const std::vector<ContainerElement>& wanted) {
  struct Map {
    Family family;
    Protocol protocol;
    bool by_address;
    auto operator<=>(const Map&) const = default;
  };
  std::map<Map, std::set<Port>> ports;
  for (const ContainerElement& entry : wanted) {
    if (!entry.port) continue;
    ports[{entry.family, entry.port->protocol, !entry.port->address}].insert(entry.port->port);
  }
  std::vector<MappedPort> overlaps;
  for (const auto& item : ports) {
    const Map& map = item.first;
    const auto collect = [&](netlink::Bytes element) {
      auto mapped = read_mapped_port(element, map.family, map.protocol, map.by_address);
      if (mapped && item.second.contains(mapped->entry.port->port)) {
        overlaps.push_back(*std::move(mapped));
      }
    };
    const auto done = nft::dump_set(
        socket, map.family, kContainerTable, port_map_name(map.protocol, map.by_address),
        [&](const netlink::Message& message) { nft::each_element(message, collect); });
    if (!done) return done.error();
  }
  return overlaps;
}

/// A UDP host port in one address family.
struct UdpMapping {
  std::optional<IpAddress> node_address;  // if empty, every address of the node
  Endpoint target;
};

std::multimap<Port, UdpMapping> udp_mappings(const std::vector<ContainerFile>& containers,
                                             Family family) {
  std::multimap<Port, UdpMapping> mappings;
  for (const ContainerFile& container : containers) {
    const auto own = family == Family::v4 ? std::optional{container.address} : container.address6;
    for (const HostPort& port : container.ports) {
      if (!own || port.protocol != Protocol::udp || !port.applies_to(family)) continue;
      mappings.emplace(port.port, UdpMapping{port.address, {*own, port.container_port}});
    }
  }
  return mappings;
}

/// Deletes the UDP conntrack entries for which `is_stale(mapping, destination, server)` is true
/// with any mapping of their port. If this fails, a client recovers when its entry expires.
template <class IsStale>
void forget_udp_flows(netlink::Socket& socket, Family family,
                      const std::multimap<Port, UdpMapping>& mappings, IsStale is_stale) {
  (void)conntrack::forget_udp(
      socket, family, [&](const Endpoint& destination, const std::optional<Endpoint>& server) {
        const auto [first, last] = mappings.equal_range(destination.port);
        return std::any_of(first, last, [&](const auto& entry) {
          return is_stale(entry.second, destination, server);
        });
      });
}

}  // namespace

void write_entries(netlink::Writer& out, netlink::Socket& socket, bool removal,
                   const std::vector<ContainerElement>& entries) {
  std::map<std::pair<Family, std::string>, std::vector<nft::Element>> sets;
  for (const ContainerElement& entry : entries) {
    sets[{entry.family, entry.set}].push_back(entry.element);
  }
  for (const auto& [where, elements] : sets) {
    nft::write_elements(out, socket, {kContainerTable, where.first, where.second}, removal,
                        elements);
  }
}

Result<void> Rules::open_ports(const ContainerFile& container, const OwnerOf& owner_of) {
  const std::vector<ContainerElement> wanted = container_elements(container);
  auto done = resolve_overlaps(wanted, owner_of);
  if (done) done = write_ports(wanted, owner_of);
  // Of two concurrent plugins with overlapping ports, at least one sees the other's port now.
  if (done) done = resolve_overlaps(wanted, owner_of);
  if (done) redirect_udp_flows({container});
  return done;
}

ErrorCode Rules::conflict(const HostPort& port, const IpAddress& container) {
  last_conflict_ = {to_string(port), container.to_string()};
  return netlink::errno_code(EADDRINUSE);
}

Result<void> Rules::resolve_overlaps(const std::vector<ContainerElement>& wanted,
                                     const OwnerOf& owner_of) {
  const auto overlaps = find_overlaps(socket_, wanted);
  if (!overlaps) return overlaps.error();
  std::vector<ContainerElement> stale;
  for (const MappedPort& mapped : *overlaps) {
    const Owner owner = owner_of(mapped.container);
    if (owner == Owner::other_container) return conflict(*mapped.entry.port, mapped.container);
    if (owner == Owner::none) stale.push_back(mapped.entry);
  }
  const auto done = commit_entries(socket_, stale, {});
  // The daemon may have removed a stale entry in the meantime.
  return !done && done.error().value() == ENOENT ? Result<void>{} : done;
}

Result<void> Rules::write_ports(const std::vector<ContainerElement>& wanted,
                                const OwnerOf& owner_of) {
  auto done = commit_entries(socket_, {}, wanted);
  if (done || done.error().value() != EEXIST) return done;
  std::vector<ContainerElement> missing;
  std::vector<ContainerElement> stale;
  for (const ContainerElement& entry : wanted) {
    const auto found = find_element(socket_, entry);
    if (!found) return found.error();
    if (found->same_value) continue;
    const auto& target = found->target;
    const Owner owner = target ? owner_of(target->address) : Owner::none;
    // Podman passes a container's mappings to each of its networks. The first one serves them.
    if (owner == Owner::same_container && target->port == entry.port->container_port) continue;
    if (owner != Owner::none) return conflict(*entry.port, target->address);
    if (found->exists) stale.push_back(entry);
    missing.push_back(entry);
  }
  return commit_entries(socket_, stale, missing);
}

Result<void> Rules::close_ports(const ContainerFile& container) {
  std::vector<ContainerElement> present;
  for (const ContainerElement& entry : container_elements(container)) {
    const auto found = find_element(socket_, entry);
    if (!found) return found.error();
    if (found->same_value) present.push_back(entry);
  }
  const auto done = commit_entries(socket_, present, {});
  if (!done) return done;
  // A client that keeps sending would otherwise reach the next container with this address, and
  // never the next user of the port.
  for (const Family family : {Family::v4, Family::v6}) {
    const auto mappings = udp_mappings({container}, family);
    if (mappings.empty()) continue;
    forget_udp_flows(
        socket_, family, mappings,
        [](const UdpMapping& mapping, const Endpoint&, const std::optional<Endpoint>& server) {
          return server == mapping.target;
        });
  }
  return done;
}

Result<std::optional<HostPort>> Rules::find_closed_port(const ContainerFile& container,
                                                        const OwnerOf& owner_of) {
  for (const ContainerElement& entry : container_elements(container)) {
    if (!entry.port) continue;
    const auto found = find_element(socket_, entry);
    if (!found) return found.error();
    if (!found->target || owner_of(found->target->address) != Owner::same_container) {
      return entry.port;
    }
  }
  return std::optional<HostPort>{};
}

void Rules::redirect_udp_flows(const std::vector<ContainerFile>& containers) {
  for (const Family family : {Family::v4, Family::v6}) {
    const auto mappings = udp_mappings(containers, family);
    if (mappings.empty()) continue;
    const auto local = links::addresses(routes_, family);
    if (!local) continue;
    const auto is_local = [&local](const IpAddress& address) {
      return address.is_loopback() ||
             std::ranges::find(*local, address, &links::Address::address) != local->end();
    };
    forget_udp_flows(socket_, family, mappings,
                     [&](const UdpMapping& mapping, const Endpoint& destination,
                         const std::optional<Endpoint>& server) {
                       return server != mapping.target &&
                              (mapping.node_address ? *mapping.node_address == destination.address
                                                    : is_local(destination.address));
                     });
  }
}

}  // namespace muster::network
