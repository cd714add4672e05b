#pragma once

#include <cstdint>
#include <span>
#include <string_view>

#include "base/io/nft/match_writer.hpp"

namespace muster::vxlan {

/// The set of the nodes that may send to the tunnel.
inline constexpr const char* kMemberSet = "members";

/// Writes the rules that accept VXLAN packets only from cluster members, because VXLAN has no
/// authentication, and that keep containers from sending any under this node's address. The rules
/// also exempt the tunnel's packets from conntrack.
class SourceFilterWriter : protected nft::MatchWriter {
 protected:
  SourceFilterWriter(netlink::Writer& out, netlink::Socket& socket, std::string_view table,
                     const IpAddress& self, std::uint16_t port)
      : MatchWriter{out, socket, table, self.family()}, self_{self}, port_{port} {}

  /// Adds kMemberSet and the chains prerouting, input, forward, output, from_member and arriving.
  void write_source_filter();

 private:
  void prerouting();
  void input();
  void forward();
  void match_tunnel();

  IpAddress self_;
  std::uint16_t port_;
};

/// Appends the elements of kMemberSet.
void write_members(netlink::Writer& out, netlink::Socket& socket, std::string_view table,
                   Family family, std::span<const IpAddress> members);

}  // namespace muster::vxlan
