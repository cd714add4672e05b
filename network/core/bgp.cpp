#include "network/core/bgp.hpp"

#include <algorithm>

namespace muster::network {
namespace {

/// Linux allows further characters, but the name also becomes part of BIRD's configuration.
bool is_plain_interface_name(std::string_view name) {
  constexpr std::size_t kMaxLength = 15;  // IFNAMSIZ without the terminator
  return !name.empty() && name.size() <= kMaxLength && std::ranges::all_of(name, [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '.' ||
           c == '-' || c == '_';
  });
}

}  // namespace

std::optional<BgpPeer> BgpPeer::parse(std::string_view text) {
  const std::size_t percent = text.find('%');
  const auto address = IpAddress::parse(text.substr(0, percent));
  if (!address) return std::nullopt;
  if (percent == std::string_view::npos) {
    return address->is_unicast() ? std::optional{BgpPeer{*address}} : std::nullopt;
  }
  const std::string_view name = text.substr(percent + 1);
  if (!address->is_v6() || !address->is_link_local() || !is_plain_interface_name(name)) {
    return std::nullopt;
  }
  return BgpPeer{*address, std::string{name}};
}

std::string BgpPeer::to_string() const {
  return interface.empty() ? address.to_string() : address.to_string() + '%' + interface;
}

IpAddress vip_lease_address(Family family) {
  return IpAddress{family == Family::v4 ? IpAddress::V4{169, 254, 111, 4}
                                        : IpAddress::V4{169, 254, 111, 6}};
}

}  // namespace muster::network
