#include "lb/io/kernel/source_ports.hpp"

#include <algorithm>
#include <cerrno>
#include <netinet/in.h>
#include <sys/socket.h>

#include "base/io/unique_fd.hpp"
#include "base/text.hpp"

namespace muster::lb {

std::uint64_t count_reserved_ports(std::string_view reserved, std::uint64_t first,
                                   std::uint64_t last) {
  std::uint64_t count = 0;
  for (const std::string_view range : split(reserved, ",\n")) {
    const auto ends = split(range, "-");
    if (ends.empty()) continue;
    const auto from = parse_number<std::uint64_t>(ends.front());
    const auto to = parse_number<std::uint64_t>(ends.back());
    if (!from || !to || std::max(first, *from) > std::min(last, *to)) continue;
    count += std::min(last, *to) - std::max(first, *from) + 1;
  }
  return count;
}

bool lacks_source_ports(Protocol protocol) {
  const int type = protocol == Protocol::udp ? SOCK_DGRAM : SOCK_STREAM;
  const UniqueFd probe{::socket(AF_INET, type | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)};
  sockaddr_in address{};
  address.sin_family = AF_INET;
  const auto* const generic = reinterpret_cast<const sockaddr*>(&address);
  if (::bind(probe.get(), generic, sizeof address) == 0 || errno != EADDRINUSE) return false;
  if (protocol == Protocol::udp) return true;
  // Unlike bind(), connect() can share a port with connections to other destinations. Nothing
  // listens on port 0.
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  return ::connect(probe.get(), generic, sizeof address) != 0 && errno == EADDRNOTAVAIL;
}

}  // namespace muster::lb
