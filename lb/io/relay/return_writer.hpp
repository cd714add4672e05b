#pragma once

#include <cstdint>
#include <string_view>

#include "base/io/nft/match_writer.hpp"
#include "base/io/nft/table_names.hpp"

namespace muster::lb::relay {

inline constexpr const char* kReturnComment = "muster direct return, schema 1";
/// After conntrack (-200), and before muster_outside marks unknown connections (-140).
inline constexpr std::int32_t kRelayPriority = -160;
inline constexpr std::uint32_t kMaxDirectServices = 1U << 20;

/// The base of the classes that write a form of the table `muster_return`.
class ReturnWriter : protected muster::nft::MatchWriter {
 protected:
  static constexpr std::uint8_t kFin = 0x01;
  static constexpr std::uint8_t kSyn = 0x02;
  static constexpr std::uint8_t kRst = 0x04;
  static constexpr std::uint8_t kPsh = 0x08;
  static constexpr std::uint8_t kAck = 0x10;

  ReturnWriter(netlink::Writer& out, netlink::Socket& socket, Family family)
      : MatchWriter{out, socket, muster::nft::kReturnTable, family} {}

  template <class Match>
  void end_if(std::string_view chain, int code, const Match& match) {
    rule(chain, [&] {
      match();
      end(code);
    });
  }

  template <class Match>
  void goto_if(std::string_view chain, std::string_view target, const Match& match) {
    rule(chain, [&] {
      match();
      jump(NFT_GOTO, target);
    });
  }

  void match_tcp_flags(std::uint8_t bits, std::uint8_t value,
                       std::uint32_t operation = NFT_CMP_EQ) {
    constexpr std::uint32_t kFlagsOffset = 13;
    match_protocol(Protocol::tcp);
    payload(NFT_PAYLOAD_TRANSPORT_HEADER, kFlagsOffset, 1, muster::nft::kReg);
    mask({&bits, 1});
    compare(operation, {&value, 1});
  }
};

}  // namespace muster::lb::relay
