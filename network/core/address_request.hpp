#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/endpoint.hpp"
#include "base/result.hpp"
#include "network/core/node_file.hpp"

namespace muster::network {

using MacAddress = std::array<std::uint8_t, 6>;

/// Parses a unicast MAC address, such as `02:42:ac:11:00:02`.
std::optional<MacAddress> parse_mac_address(std::string_view text);
std::string format_mac_address(const MacAddress& mac);

/// The addresses that a runtime requests for a container.
struct AddressRequest {
  std::vector<IpAddress> ips = {};  // without duplicates
  std::optional<MacAddress> mac = {};

  /// Adds an address, ignoring any prefix length. Returns false if `text` is invalid.
  bool add_ip(std::string_view text);
  /// Adds `IP` and `MAC` from the variable CNI_ARGS. Returns an error message or an empty string.
  std::string add_cni_args(std::string_view args);
};

/// Returns the IPv4 address whose reservation grants all of `ips`, which must not be empty. The
/// error explains why this node cannot grant them.
Result<IpAddress, std::string> address_to_reserve(const NodeNetwork& network,
                                                  const std::vector<IpAddress>& ips);

}  // namespace muster::network
