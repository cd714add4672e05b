#include "network/core/address_request.hpp"

#include <algorithm>

#include "base/fields.hpp"
#include "base/hex.hpp"
#include "base/text.hpp"
#include "network/core/addresses.hpp"

namespace muster::network {
namespace {

bool is_allocatable(const NodeNetwork& network, const IpAddress& v4) {
  return std::ranges::any_of(network.subnets, [&](const Prefix& subnet) {
    const AddressRange range = container_range(subnet, network.docker);
    return v4_to_number(v4) >= range.first && v4_to_number(v4) <= range.last;
  });
}

std::string allocatable_ranges(const NodeNetwork& network, Family family) {
  const auto format = [&](std::uint32_t number) {
    const IpAddress v4 = v4_from_number(number);
    return (family == Family::v4 ? v4 : container_address6(*network.subnet6, v4)).to_string();
  };
  return join(network.subnets, ", ", [&](const Prefix& subnet) {
    const AddressRange range = container_range(subnet, network.docker);
    return format(range.first) + " to " + format(range.last);
  });
}

}  // namespace

std::optional<MacAddress> parse_mac_address(std::string_view text) {
  MacAddress mac{};
  if (text.size() != 3 * mac.size() - 1) return std::nullopt;
  for (std::size_t i = 0; i < mac.size(); ++i) {
    if (i > 0 && text[3 * i - 1] != ':' && text[3 * i - 1] != '-') return std::nullopt;
    const auto byte = parse_number<std::uint8_t>(text.substr(3 * i, 2), 16);
    if (!byte) return std::nullopt;
    mac[i] = *byte;
  }
  const bool multicast = (mac[0] & 1) != 0;
  return multicast || mac == MacAddress{} ? std::nullopt : std::optional{mac};
}

std::string format_mac_address(const MacAddress& mac) {
  return join(mac, ":", [](std::uint8_t byte) { return to_hex(byte); });
}

bool AddressRequest::add_ip(std::string_view text) {
  const auto address = IpAddress::parse(text.substr(0, text.find('/')));
  if (address && std::ranges::find(ips, *address) == ips.end()) ips.push_back(*address);
  return address.has_value();
}

std::string AddressRequest::add_cni_args(std::string_view args) {
  while (!args.empty()) {
    std::string_view value = take_field(args, ';');
    const std::string_view key = take_field(value, '=');
    if (key == "MAC" && !value.empty() && !mac) {
      mac = parse_mac_address(value);
      if (!mac) return "CNI_ARGS: MAC: expected a unicast MAC address like 02:42:ac:11:00:02";
    }
    while (key == "IP" && !value.empty()) {
      if (!add_ip(take_field(value, ','))) return "CNI_ARGS: IP: expected IP addresses";
    }
  }
  return {};
}

Result<IpAddress, std::string> address_to_reserve(const NodeNetwork& network,
                                                  const std::vector<IpAddress>& ips) {
  const IpAddress reserved = embedded_v4(ips.front());
  for (const IpAddress& ip : ips) {
    const std::string failure = "cannot assign the requested address " + ip.to_string() + ": ";
    if (ip.is_v6() && !network.subnet6) {
      return failure + "overlay network '" + network.name + "' has no subnet6";
    }
    const IpAddress v4 = embedded_v4(ip);
    if (!is_allocatable(network, v4) ||
        (ip.is_v6() && ip != container_address6(*network.subnet6, v4))) {
      return failure + "this node's addresses in overlay network '" + network.name + "' are " +
             allocatable_ranges(network, ip.family()) + "; request one of those, or none";
    }
    if (v4 != reserved) {
      return failure + ips.front().to_string() +
             " is also requested, but a container has one IPv4 address per network, and its IPv6 "
             "address is derived from that; request only one address";
    }
  }
  return reserved;
}

}  // namespace muster::network
