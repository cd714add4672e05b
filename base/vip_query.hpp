#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace muster {

/// A VIP as a user names it in any command or HTTP route: `web`, `web.marathon`, the full DNS name,
/// the label (`/shop/web`) or the address, in any letter case, with an optional port and an
/// optional `/tcp` or `/udp`.
struct VipQuery {
  /// Callers select only the exact matches if there are any.
  enum class Match : std::uint8_t { none, without_framework, exact };

  std::string host;      // lowercase, without zone, slashes or brackets
  std::string port;      // empty matches any port
  std::string protocol;  // empty matches any protocol
  std::string path;      // `host` with its slashes, which may be an app ID

  static VipQuery parse(std::string_view text);

  /// `vip_host` is a name without the zone, or an address without brackets.
  Match match(std::string_view vip_host, std::string_view vip_port,
              std::string_view vip_protocol) const;
};

}  // namespace muster
