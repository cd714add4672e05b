#include "network/io/direct/route_probe.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstddef>
#include <cstring>
#include <ctime>
#include <netinet/in.h>
#include <sys/socket.h>
#include <vector>

#include <linux/errqueue.h>

namespace muster::network {
namespace {

constexpr std::uint16_t kDiscardPort = 9;     // normally closed
constexpr std::uint32_t kHeaderBytesV4 = 28;  // IP and UDP
constexpr std::uint32_t kHeaderBytesV6 = 48;
constexpr std::size_t kControlBytes = 256;

/// A message with room for ancillary data.
struct ControlMessage {
  alignas(cmsghdr) std::array<std::uint8_t, kControlBytes> control{};
  msghdr header{};

  ControlMessage() {
    header.msg_control = control.data();
    header.msg_controllen = control.size();
  }
  void set_control(int level, int type, const void* data, std::size_t size) {
    cmsghdr* const first = CMSG_FIRSTHDR(&header);
    first->cmsg_level = level;
    first->cmsg_type = type;
    first->cmsg_len = CMSG_LEN(size);
    std::memcpy(CMSG_DATA(first), data, size);
    header.msg_controllen = CMSG_SPACE(size);
  }
};

}  // namespace

RouteProbe::RouteProbe(const IpAddress& from, const IpAddress& to, std::uint32_t device)
    : fd_{::socket(to.is_v4() ? AF_INET : AF_INET6, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)},
      from_{from},
      to_{to},
      device_{device} {
  const bool v4 = to.is_v4();
  const auto set = [&](int name, int value) {
    // After a failure, the probe gets no response.
    (void)::setsockopt(fd_.get(), v4 ? SOL_IP : SOL_IPV6, name, &value, sizeof value);
  };
  set(v4 ? IP_RECVERR : IPV6_RECVERR, 1);
  // Ignores the cached path MTU. IPV6_PMTUDISC_PROBE has the same value.
  set(v4 ? IP_MTU_DISCOVER : IPV6_MTU_DISCOVER, IP_PMTUDISC_PROBE);
}

/// SO_BINDTODEVICE would hide a response that returns through another interface.
int RouteProbe::send(std::uint32_t size) const {
  const std::uint32_t headers = to_.is_v4() ? kHeaderBytesV4 : kHeaderBytesV6;
  std::vector<char> payload(std::max(size, headers) - headers);
  iovec data{payload.data(), payload.size()};
  ControlMessage message;
  message.header.msg_iov = &data;
  message.header.msg_iovlen = 1;
  sockaddr_in to4{};
  sockaddr_in6 to6{};
  if (to_.is_v4()) {
    to4.sin_family = AF_INET;
    to4.sin_port = htons(kDiscardPort);
    std::memcpy(&to4.sin_addr, to_.octets().data(), sizeof to4.sin_addr);
    message.header.msg_name = &to4;
    message.header.msg_namelen = sizeof to4;
    in_pktinfo info{};
    info.ipi_ifindex = static_cast<int>(device_);
    std::memcpy(&info.ipi_spec_dst, from_.octets().data(), sizeof info.ipi_spec_dst);
    message.set_control(SOL_IP, IP_PKTINFO, &info, sizeof info);
  } else {
    to6.sin6_family = AF_INET6;
    to6.sin6_port = htons(kDiscardPort);
    std::memcpy(&to6.sin6_addr, to_.octets().data(), sizeof to6.sin6_addr);
    message.header.msg_name = &to6;
    message.header.msg_namelen = sizeof to6;
    // With a source address, IPv6 treats the interface only as a hint. The route provides `from_`.
    in6_pktinfo info{};
    info.ipi6_ifindex = device_;
    message.set_control(SOL_IPV6, IPV6_PKTINFO, &info, sizeof info);
  }
  return ::sendmsg(fd_.get(), &message.header, 0) < 0 ? errno : 0;
}

std::optional<RouteProbe::Response> RouteProbe::receive() const {
  ControlMessage message;
  if (::recvmsg(fd_.get(), &message.header, MSG_ERRQUEUE) < 0) return std::nullopt;
  // The error is followed by the socket address of its sender.
  const std::size_t sender_offset =
      sizeof(sock_extended_err) +
      (to_.is_v4() ? offsetof(sockaddr_in, sin_addr) : offsetof(sockaddr_in6, sin6_addr));
  const auto expected = to_.octets();
  const cmsghdr* const first = CMSG_FIRSTHDR(&message.header);
  if (first == nullptr || first->cmsg_len < CMSG_LEN(sender_offset + expected.size())) {
    return std::nullopt;
  }
  sock_extended_err error{};
  std::memcpy(&error, CMSG_DATA(first), sizeof error);
  return Response{
      static_cast<int>(error.ee_errno),
      std::memcmp(CMSG_DATA(first) + sender_offset, expected.data(), expected.size()) == 0};
}

}  // namespace muster::network
