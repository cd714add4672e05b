#include "lb/io/relay/tunnel_probes.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <netinet/in.h>
#include <sys/socket.h>

#include "base/io/netlink.hpp"
#include "base/io/unique_fd.hpp"
#include "base/vxlan.hpp"
#include "lb/core/direct_return.hpp"
#include "lb/io/relay/return_rules.hpp"
#include "lb/io/relay/return_table.hpp"

namespace muster::lb::relay {
namespace {

using Ipv4Header = std::array<std::uint8_t, 20>;

/// Returns a packet without a payload, from `self` to kProbeAddress.
Ipv4Header probe_packet(const IpAddress& self) {
  constexpr std::uint8_t kExperimentalProtocol = 253;  // RFC 3692
  Ipv4Header header{0x45, 0, 0, sizeof(Ipv4Header), 0, 0, 0, 0, 1, kExperimentalProtocol};
  std::ranges::copy(self.octets(), header.begin() + 12);
  std::ranges::copy(kProbeAddress, header.begin() + 16);
  std::uint32_t sum = 0;  // RFC 1071
  for (std::size_t i = 0; i < header.size(); i += 2) {
    sum += std::uint32_t{header[i]} << 8U | header[i + 1];
  }
  while (sum > 0xFFFFU) sum = (sum & 0xFFFFU) + (sum >> 16U);
  header[10] = static_cast<std::uint8_t>(~sum >> 8U);
  header[11] = static_cast<std::uint8_t>(~sum);
  return header;
}

/// Returns the VXLAN header (RFC 7348), the Ethernet header and the packet.
std::vector<std::uint8_t> probe_datagram(const IpAddress& self, const IpAddress& node) {
  std::vector<std::uint8_t> datagram{0x08, 0, 0, 0, 0, 0, kReturnVni, 0};
  const auto append = [&datagram](const auto& bytes) {
    for (const std::uint8_t byte : bytes) datagram.push_back(byte);
  };
  append(vxlan::tunnel_mac(node));
  append(vxlan::tunnel_mac(self));
  append(std::array<std::uint8_t, 2>{0x08, 0x00});  // IPv4
  append(probe_packet(self));
  return datagram;
}

sockaddr_in probe_endpoint(const IpAddress& address, std::uint16_t port) {
  sockaddr_in endpoint{};
  endpoint.sin_family = AF_INET;
  endpoint.sin_port = htons(port);
  std::memcpy(&endpoint.sin_addr, address.octets().data(), sizeof endpoint.sin_addr);
  return endpoint;
}

}  // namespace

void send_probes(const IpAddress& self, const std::vector<IpAddress>& nodes) {
  // Datagrams that wait for ARP count against their socket's buffer, which holds about 200.
  constexpr std::size_t kProbesPerSocket = 50;
  const sockaddr_in source = probe_endpoint(self, 0);
  for (std::size_t first = 0; first < nodes.size(); first += kProbesPerSocket) {
    const UniqueFd socket{::socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0)};
    if (::bind(socket.get(), reinterpret_cast<const sockaddr*>(&source), sizeof source) != 0)
      return;
    for (std::size_t i = first; i < std::min(nodes.size(), first + kProbesPerSocket); ++i) {
      const std::vector<std::uint8_t> datagram = probe_datagram(self, nodes[i]);
      const sockaddr_in destination = probe_endpoint(nodes[i], kReturnPort);
      (void)::sendto(socket.get(), datagram.data(), datagram.size(), 0,
                     reinterpret_cast<const sockaddr*>(&destination), sizeof destination);
    }
  }
}

Result<std::set<IpAddress>> read_probe_senders(netlink::Socket& netfilter, TimePoint since) {
  constexpr Duration kKernelTick{10};  // the resolution of an element's timeout, at worst
  // Each probe restarts the timeout of its sender's element.
  return read_addresses(netfilter, kProbeSet, since + Duration{kProbeMilliseconds} - kKernelTick);
}

}  // namespace muster::lb::relay
