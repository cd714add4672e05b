// HAProxy would not start with a port that another program has.

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <netinet/in.h>
#include <spdlog/spdlog.h>
#include <sys/socket.h>
#include <unistd.h>
#include <utility>

#include "edge/io/ask.hpp"
#include "edge/io/edge.hpp"

namespace muster::edge {
namespace {

/// Whether HAProxy could listen there. What only it may open counts as free.
bool is_free(const IpAddress& address, Port port) {
  sockaddr_storage at{};
  socklen_t size = sizeof(sockaddr_in);
  if (address.is_v4()) {
    sockaddr_in v4{};
    v4.sin_family = AF_INET;
    v4.sin_port = htons(port.number());
    std::memcpy(&v4.sin_addr, address.octets().data(), sizeof v4.sin_addr);
    std::memcpy(&at, &v4, sizeof v4);
  } else {
    sockaddr_in6 v6{};
    v6.sin6_family = AF_INET6;
    v6.sin6_port = htons(port.number());
    std::memcpy(&v6.sin6_addr, address.octets().data(), sizeof v6.sin6_addr);
    std::memcpy(&at, &v6, sizeof v6);
    size = sizeof v6;
  }
  const int fd = ::socket(address.is_v4() ? AF_INET : AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (fd < 0) return true;
  const int on = 1;
  (void)::setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);  // as HAProxy does
  if (address.is_v6()) (void)::setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &on, sizeof on);
  const bool taken =
      ::bind(fd, reinterpret_cast<const sockaddr*>(&at), size) != 0 && errno == EADDRINUSE;
  ::close(fd);
  return !taken;
}

}  // namespace

/// What HAProxy has opened is its own for as long as it is wanted, and HAProxy is there.
void Edge::check_ports() {
  const bool away = !status_.answers && has_no_listener(options_.settings.stats_socket);
  // Who has a port of the range may be started anew, and is to find it free unless an app wants it.
  const auto stays_taken = [this](const Bind& bind) {
    return status_.taken.contains(bind) && options_.settings.ports.contains(bind.port) &&
           !apps_.routes().ports().contains(bind);
  };
  std::set<Bind> opened;
  std::set<Bind> taken;
  for (const Bind& bind : proxy_.wanted_binds()) {
    if (!away && opened_.contains(bind)) {
      opened.insert(opened.end(), bind);
      continue;
    }
    const auto can_listen = [&bind](const IpAddress& at) { return is_free(at, bind.port); };
    const bool free = !stays_taken(bind) &&
                      (bind.address ? can_listen(*bind.address)
                                    : std::ranges::all_of(options_.settings.addresses, can_listen));
    (free ? opened : taken).insert(bind);
  }
  // systemd starts it again and again. Each time it has its ports for a moment: two looks in a row
  // have to find the same.
  if (away && std::exchange(last_taken_, taken) != taken) return;
  opened_ = std::move(opened);
  for (const Bind& bind : taken) {
    if (status_.taken.contains(bind)) continue;
    spdlog::warn("edge: skipping port {}: another process is listening on it", bind.port.number());
  }
  status_.taken = taken;
  proxy_.set_taken(std::move(taken));
}

std::vector<Port> Edge::lost_ports() const {
  const MainSettings& settings = options_.settings;
  std::vector<Port> out;
  for (const std::uint16_t number : {settings.http, settings.https}) {
    const auto port = Port::from(number);
    if (port && status_.taken.contains({*port, {}})) out.push_back(*port);
  }
  return out;
}

}  // namespace muster::edge
