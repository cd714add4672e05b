#pragma once

// The contents of the `muster_net` tables. Internal to network/io.

#include <optional>
#include <string>
#include <vector>

#include "base/endpoint.hpp"
#include "base/io/netlink.hpp"
#include "base/io/nft/fields.hpp"
#include "base/io/nft/table_writer.hpp"
#include "network/core/container_file.hpp"
#include "network/core/node_file.hpp"

namespace muster::network {

/// Returns the address families that at least one network uses.
std::vector<Family> families_in_use(const NodeFile& node);

/// Returns the table comment, which identifies the schema and the settings of the rules.
std::string table_comment(const NodeFile& node);

/// Appends the messages that create the table of one family, without elements.
void write_table(netlink::Writer& out, netlink::Socket& socket, const NodeFile& node,
                 Family family);

/// A set or map element that belongs to a container.
struct ContainerElement {
  Family family;
  std::string set;
  nft::Element element;
  std::optional<HostPort> port;  // empty for the hairpin set
};
std::vector<ContainerElement> container_elements(const ContainerFile& container);
/// Returns the map element that forwards `port` to the address `container`.
ContainerElement port_element(const HostPort& port, const IpAddress& container);
/// Returns the name of the map for ports of one node address, or of all addresses.
std::string port_map_name(Protocol protocol, bool by_address);

/// Appends the messages that add or remove the entries to an open batch.
void write_entries(netlink::Writer& out, netlink::Socket& socket, bool removal,
                   const std::vector<ContainerElement>& entries);

}  // namespace muster::network
