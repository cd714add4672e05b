#include "network/io/cni/common.hpp"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fcntl.h>
#include <sched.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/hex.hpp"
#include "base/sha1.hpp"
#include "network/core/addresses.hpp"

namespace muster::network::cni {
namespace {

constexpr std::size_t kMaxAliasText = 255;

std::string errno_message() {
  return ErrorCode{errno, boost::system::system_category()}.message();
}

}  // namespace

Error failure(Code code, std::string what, const ErrorCode& error, const std::string& detail) {
  what.append(": ").append(error.message());
  if (!detail.empty()) what.append(" (").append(detail).append(")");
  return {code, std::move(what)};
}

std::string interface_alias(const AttachmentId& call) {
  std::string alias = call.container + ' ' + call.interface;
  if (alias.size() <= kMaxAliasText) return alias;
  // The IDs of deeply nested containers exceed the kernel's limit.
  return "sha1 " + to_hex(sha1(alias));
}

Result<Sandbox, std::string> Sandbox::open(const std::string& path) {
  // O_NONBLOCK, because the path could be a FIFO or a device.
  const int fd = ::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK);
  if (fd < 0) return errno_message();
  Sandbox sandbox{fd};
  struct stat target {};
  struct stat own {};
  if (::fstat(fd, &target) != 0 || ::stat("/proc/self/ns/net", &own) != 0) return errno_message();
  if (target.st_dev != own.st_dev) return std::string{"the path no longer refers to a namespace"};
  if (target.st_ino == own.st_ino)
    return std::string{"the path refers to the host's network namespace"};
  return sandbox;
}

Result<netlink::Socket> Sandbox::enter() const {
  if (::setns(fd(), CLONE_NEWNET) != 0) return netlink::errno_code(errno);
  return netlink::Socket::open(NETLINK_ROUTE);
}

Rules::OwnerOf owner_lookup(netlink::Socket& routes, const StateDirectory& directory,
                            const AttachmentId& call) {
  return [&routes, &directory, &call](const IpAddress& address) {
    const std::string name = container_interface(embedded_v4(address));
    if (const auto link = rtnl::find_link(routes, name); link && !*link) return Rules::Owner::none;
    const auto file = directory.container(name);
    return file && file->container == call.container ? Rules::Owner::same_container
                                                     : Rules::Owner::other_container;
  };
}

std::optional<rtnl::Link> find_link(const std::vector<rtnl::Link>& veths,
                                    const AttachmentId& call) {
  using Found = std::optional<rtnl::Link>;
  const auto pick = [&veths](auto matches) {
    const auto at = std::ranges::find_if(veths, [&](const rtnl::Link& link) {
      return parse_container_interface(link.name) && matches(link);
    });
    return at == veths.end() ? Found{} : Found{*at};
  };
  const std::string alias = interface_alias(call);
  Found found = pick([&](const rtnl::Link& link) { return link.alias == alias; });
  if (found || call.sandbox.empty()) return found;
  const auto sandbox = Sandbox::open(call.sandbox);
  if (!sandbox) return found;
  auto inside = sandbox->enter();
  if (!inside) return found;
  const auto own = rtnl::find_link(*inside, call.interface);
  if (!own || !*own) return found;
  return pick([&](const rtnl::Link& link) {
    return link.index == (*own)->peer && link.peer == (*own)->index;
  });
}

}  // namespace muster::network::cni
