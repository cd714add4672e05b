#pragma once

#include <cstdint>
#include <functional>
#include <initializer_list>

#include "base/io/nft/table_writer.hpp"
#include "lb/io/kernel/flow_timeouts.hpp"

/// The nf_tables expression writer, extended with the rules that VIP tables need for UDP.
namespace muster::lb::nft {

using muster::nft::begin;
using muster::nft::begin_batch;
using muster::nft::concat;
using muster::nft::end_batch;
using muster::nft::kReg;
using muster::nft::kTypeClassid;
using muster::nft::kTypeIfindex;
using muster::nft::kTypeInteger;
using muster::nft::kTypeIpv4;
using muster::nft::kTypeIpv6;
using muster::nft::kTypeService;
using muster::nft::kTypeVerdict;
using muster::nft::nf_family;
using muster::nft::number_of;
using muster::nft::octets_of;
using muster::nft::SetShape;
using muster::nft::TableWriter;

/// UDP flows to local backends per address family. An entry outlasts its flow by up to 2.5 times,
/// so a conntrack table of the default size (at most 262,144) fills first. The kernel allocates
/// entries on demand.
inline constexpr std::uint32_t kMaxUdpResponseEntries = 1U << 20;

inline constexpr std::string_view kUdpResponseHook = "own_answers";

class VipTableWriter : protected TableWriter {
 protected:
  using TableWriter::TableWriter;

  /// Writes chains that give the responses of local UDP backends the source address that the
  /// request was sent to. Each of `vip_matches` writes the match for one kind of VIP traffic.
  void udp_response_chains(std::initializer_list<std::function<void()>> vip_matches,
                           std::uint32_t capacity = kMaxUdpResponseEntries);
  /// Activates those chains. Requests reach them at `priority` in the input hook.
  void udp_response_hooks(std::int32_t priority);
  /// Writes a chain that refuses connections, and the sets that count them (read_refusals()).
  void counting_refusal_chain(std::string_view name);
  void count_refusals(std::string_view chain, Protocol protocol);
  /// Counts the packet in the element of a dynamic set whose key begins at kReg.
  void count_in(std::string_view set);
};

}  // namespace muster::lb::nft
