#pragma once

// Private to schema.cpp, which writes what every table has, and classes.cpp, which writes
// the rules of one size class into it: what both must call and look up alike.

#include <array>
#include <string>
#include <string_view>

#include "base/io/netlink.hpp"
#include "lb/core/kinds.hpp"
#include "lb/io/nft/rules.hpp"
#include "lb/io/nft/schema.hpp"

namespace muster::lb::nft {

/// The chain that remembers clients, of all classes with affinity.
std::string remember_name(Protocol protocol);
/// The classes whose clients are remembered.
std::string affine_name(Protocol protocol);

/// A writer that knows what a flow was before any translation, and after.
class FlowWriter : protected VipTableWriter {
 protected:
  FlowWriter(netlink::Writer& out, netlink::Socket& socket, const SchemaOptions& options)
      : VipTableWriter{out, socket, options.table, options.family}, options_{options} {}

  /// ct reply ip saddr . ct reply proto-src: the backend. Not as fields of the packet: nft would
  /// leave out the protocol when it lists the rule, without which it cannot read it.
  void load_reply_source(std::uint32_t to);
  /// The client, and what it dialled.
  void load_original_client(Protocol protocol);
  /// A datagram that was translated for the sake of one of our Vips.
  void match_balanced_udp();
  /// Matches a datagram of an open flow to a VIP that refuses new flows.
  void match_draining_udp();
  /// Selects the conntrack events of this flow. Each bit of `events` stands for an IPCT_* number.
  void set_event_mask(std::uint32_t events);
  /// Rules at the end of the chain `output` that refuse what udp could not be balanced.
  void reject_local_udp(std::string_view output);
  void reject_local_udp_outside_range(std::string_view output);

  const SchemaOptions& options_;
};

}  // namespace muster::lb::nft
