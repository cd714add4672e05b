#include <algorithm>
#include <unistd.h>

#include "network/core/addresses.hpp"
#include "network/io/cni/attachments.hpp"
#include "network/io/cni/common.hpp"
#include "network/io/rules.hpp"
#include "network/io/state_directory.hpp"

namespace muster::network::cni {
namespace {

bool belongs_to(const ContainerFile& file, const AttachmentId& call) {
  return file.container == call.container && file.interface == call.interface;
}

/// Finds the container's file. Without the interface, whose name contains the address, this reads
/// all files.
Result<ContainerFile, std::string> find_container_file(const StateDirectory& directory,
                                                       const AttachmentId& call,
                                                       const std::optional<rtnl::Link>& link) {
  if (link) {
    auto file = directory.container(link->name);
    if (file && belongs_to(*file, call)) return file;
    return std::string{"none"};
  }
  for (const std::string& name : directory.container_file_names()) {
    auto file = directory.container(name);
    if (file && belongs_to(*file, call)) return file;
  }
  return std::string{"none"};
}

/// Calls `prepare` and deletes the link in a child process, because the deletion blocks for about
/// 25 ms. Until then, the link reserves the container's address.
template <class Prepare>
Result<void, Error> remove_link(netlink::Socket& routes, const rtnl::Link& link, Prepare prepare) {
  const bool marked = links::set_alias(routes, link.index, links::kDeletingAlias).has_value();
  const pid_t child = marked ? ::fork() : -1;
  if (child > 0) return {};
  if (child == 0) {
    // The runtime waits for the pipes to close, and may kill the plugin's session.
    for (const int fd : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) ::close(fd);
    (void)::setsid();
  }
  prepare();
  const auto removed = rtnl::remove_link(routes, link.index);
  if (child == 0) ::_exit(0);
  if (removed) return {};
  return failure(Code::io, "cannot remove " + link.name, removed.error(), routes.detail());
}

/// Reopens the host ports that `closed` shared with the container's other networks.
void hand_over_ports(const ContainerFile& closed, const std::vector<rtnl::Link>& veths,
                     const StateDirectory& directory, Rules& rules,
                     const Rules::OwnerOf& owner_of) {
  if (closed.ports.empty()) return;
  const std::string alias_prefix = closed.container + ' ';
  for (const rtnl::Link& link : veths) {
    if (!link.alias.starts_with(alias_prefix)) continue;
    const auto other = directory.container(link.name);
    if (!other || other->address == closed.address) continue;
    if (std::ranges::find_first_of(other->ports, closed.ports) == other->ports.end()) continue;
    (void)rules.open_ports(*other, owner_of);
  }
}

}  // namespace

Result<void, Error> detach(const AttachmentId& call, const Config& config) {
  auto routes = netlink::Socket::open(NETLINK_ROUTE);
  if (!routes) return failure(Code::io, "netlink", routes.error());
  auto rules = Rules::open();  // before find_link(), which may enter the container
  const auto veths = rtnl::links(*routes, "veth");
  if (!veths) return failure(Code::io, "cannot read this node's interfaces", veths.error());
  const auto link = find_link(*veths, call);
  std::optional<ContainerFile> deferred;  // set if the child process deletes the UDP flows
  if (const auto directory = StateDirectory::open(config.directory)) {
    if (const auto file = find_container_file(*directory, call, link)) {
      // The next container may take over a UDP host port as soon as this call returns.
      if (link && std::ranges::count(file->ports, Protocol::udp, &HostPort::protocol) == 0) {
        deferred = *file;
      }
      // On failure, the next ADD that needs the ports closes them.
      if (rules && rules->close_ports(*file, deferred.has_value())) {
        hand_over_ports(*file, *veths, *directory, *rules, owner_lookup(*routes, *directory, call));
      }
      directory->remove(*file);
    }
  }
  if (!link) return {};
  // Keeps the namespace, and with it the link, alive after the runtime has released it.
  if (const auto sandbox = Sandbox::open(call.sandbox); sandbox && deferred) (void)sandbox->enter();
  return remove_link(*routes, *link, [&] {
    if (!rules || !deferred) return;
    rules->forget_udp_flows_of(deferred->address);
    if (deferred->address6) rules->forget_udp_flows_of(*deferred->address6);
  });
}

}  // namespace muster::network::cni
