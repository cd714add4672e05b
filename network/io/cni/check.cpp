#include <algorithm>

#include "network/core/addresses.hpp"
#include "network/core/new_containers.hpp"
#include "network/io/cni/attachments.hpp"
#include "network/io/cni/common.hpp"
#include "network/io/policy/policy_table.hpp"

namespace muster::network::cni {
namespace {

Error damaged(const std::string& finding) {
  return {Code::refused, finding + "; restart the container to attach it again"};
}

/// The addresses and routes of one end of the container's link, in one family.
struct LinkState {
  std::vector<IpAddress> addresses;
  std::vector<rtnl::Route> routes;  // of all links in the namespace
  std::uint32_t index = 0;

  bool has_address(const IpAddress& address) const {
    return std::ranges::find(addresses, address) != addresses.end();
  }
  bool has_host_route(const IpAddress& address) const {
    return std::ranges::any_of(routes, [&](const rtnl::Route& route) {
      return route.link == index && route.destination == Prefix::whole(address);
    });
  }
  /// Returns the gateway of this link's default route. A later plugin, such as `sbr`, may have
  /// moved the route to another table.
  std::optional<IpAddress> default_gateway() const {
    const auto found = std::ranges::find_if(routes, [this](const rtnl::Route& route) {
      return route.link == index && route.destination.length == 0;
    });
    return found == routes.end() ? std::nullopt : found->gateway;
  }
  /// Ignores the tables of add_source_routing(), which apply only to sockets with a source address.
  bool has_shared_default_route() const {
    return std::ranges::any_of(routes, [](const rtnl::Route& route) {
      return route.destination.length == 0 && route.table != links::kFirstTable + route.link;
    });
  }
};

Result<LinkState> read_link_state(netlink::Socket& socket, std::uint32_t index, Family family) {
  const auto addresses = rtnl::addresses(socket, family);
  if (!addresses) return addresses.error();
  auto routes = rtnl::routes(socket, family, {.type = RTN_UNICAST});
  if (!routes) return routes.error();
  LinkState state{.addresses = {}, .routes = *std::move(routes), .index = index};
  for (const rtnl::Address& address : *addresses) {
    if (address.link == index) state.addresses.push_back(address.address);
  }
  return state;
}

Result<void, Error> check_address(const IpAddress& address, const LinkState& node,
                                  const LinkState& container) {
  const std::string text = address.to_string();
  if (!container.has_address(address)) return damaged("the container has lost its address " + text);
  const auto gateway = container.default_gateway();
  if (!gateway || !container.has_shared_default_route()) {
    return damaged("the container has no default route for its address " + text);
  }
  if (!node.has_address(*gateway)) {
    return damaged("the container's gateway " + gateway->to_string() +
                   " is not an address of the node's interface");
  }
  if (!node.has_host_route(address)) return damaged("the node has no route to " + text);
  return {};
}

Result<void, Error> check_link(const AttachmentId& call, netlink::Socket& routes,
                               const rtnl::Link& link, const std::vector<IpAddress>& addresses) {
  const auto sandbox = Sandbox::open(call.sandbox);
  if (!sandbox) {
    return Error{Code::unknown_container, "cannot use the container's network namespace " +
                                              call.sandbox + ": " + sandbox.error()};
  }
  auto inside = sandbox->enter();
  if (!inside) return failure(Code::unknown_container, call.sandbox, inside.error());
  const auto peer = rtnl::find_link(*inside, call.interface);
  if (!peer) return failure(Code::io, call.interface, peer.error());
  if (!*peer || (*peer)->peer != link.index) {
    return damaged("the container has no interface " + call.interface + " attached to " +
                   link.name);
  }
  if (!link.is_up) {
    return damaged("the link between " + link.name + " and " + call.interface + " is down");
  }
  for (const IpAddress& address : addresses) {
    const auto node = read_link_state(routes, link.index, address.family());
    if (!node) return failure(Code::io, "cannot read the state of " + link.name, node.error());
    const auto container = read_link_state(*inside, (*peer)->index, address.family());
    if (!container) {
      return failure(Code::io, "cannot read the state of " + call.interface, container.error());
    }
    if (auto done = check_address(address, *node, *container); !done) return done;
  }
  return {};
}

}  // namespace

Result<void, Error> check(const AttachmentId& call, const Config& config) {
  auto routes = netlink::Socket::open(NETLINK_ROUTE);
  if (!routes) return failure(Code::io, "netlink", routes.error());
  auto rules = Rules::open();  // before anything enters the container
  if (!rules) return failure(Code::io, "netlink", rules.error());
  auto policy = PolicyTable::open();
  if (!policy) return failure(Code::io, "netlink", policy.error());
  const auto veths = rtnl::links(*routes, "veth");
  if (!veths) return failure(Code::io, "cannot read this node's interfaces", veths.error());
  const auto link = find_link(*veths, call);
  if (!link) {
    return Error{Code::unknown_container, "this node has no interface attached to container " +
                                              call.container + ", interface " + call.interface};
  }
  const auto directory = StateDirectory::open(config.directory);
  if (!directory) return failure(Code::io, config.directory, directory.error());
  const auto file = directory->container(link->name);
  if (!file) return damaged("cannot read the record of " + link->name + ": " + file.error());
  std::vector<IpAddress> addresses{file->address};
  if (file->address6) addresses.push_back(*file->address6);
  const auto& expected = config.addresses;
  if (!expected.empty() && std::ranges::find(expected, file->address) == expected.end()) {
    return Error{Code::refused,
                 "the container's address has changed to " + file->address.to_string()};
  }
  if (auto done = check_link(call, *routes, *link, addresses); !done) return done;
  const auto closed = rules->find_closed_port(*file, owner_lookup(*routes, *directory, call));
  if (!closed) return failure(Code::io, "nftables", closed.error(), rules->detail());
  if (*closed) return damaged("host port " + to_string(**closed) + " is no longer mapped");
  const auto node = directory->read_node_file();
  std::vector<ContainerFile> files{*file};
  release_admitted(directory->admitted_containers(), files);
  if (node && node->policy_mode != PolicyMode::off && !policy->protects(*node, files.front())) {
    return damaged("the container's network policy is not in effect");
  }
  return {};
}

}  // namespace muster::network::cni
