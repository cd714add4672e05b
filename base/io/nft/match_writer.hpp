#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <net/if.h>
#include <string_view>
#include <vector>

#include "base/io/nft/table_writer.hpp"
#include "base/prefix.hpp"

namespace muster::nft {

/// Matches on interfaces, address ranges and routes. Each is encoded exactly as `nft` encodes
/// it, so that the output of `nft list ruleset` can be loaded again.
class MatchWriter : protected TableWriter {
 protected:
  using TableWriter::TableWriter;

  /// Interface names of the overlay's containers and of its tunnel begin with this prefix.
  static constexpr std::string_view kInterfacePrefix = "mu";

  /// iifname "mu*"
  void match_name_prefix(std::uint32_t key, std::string_view prefix) {
    meta_load(key, kReg);
    compare(NFT_CMP_EQ, {reinterpret_cast<const std::uint8_t*>(prefix.data()), prefix.size()});
  }

  /// iifname "muster0", iifname != "br0", meta iifkind "bridge"
  void match_name(std::uint32_t key, std::string_view name, std::uint32_t operation = NFT_CMP_EQ) {
    std::array<std::uint8_t, IF_NAMESIZE> padded{};
    std::copy_n(name.begin(), std::min(name.size(), padded.size() - 1), padded.begin());
    meta_load(key, kReg);
    compare(operation, padded);
  }

  /// ip saddr 9.0.0.0/8
  void match_source(const Prefix& range) {
    load_source(kReg);
    match_loaded_address(range);
  }

  /// ip daddr 9.0.0.0/8
  void match_destination(const Prefix& range) {
    load_destination(kReg);
    match_loaded_address(range);
  }

  void match_fib(std::uint32_t result, std::uint32_t flags, std::uint32_t expected,
                 std::uint32_t operation = NFT_CMP_EQ) {
    expression("fib", [&] {
      out_.u32_be(NFTA_FIB_DREG, kReg);
      out_.u32_be(NFTA_FIB_RESULT, result);
      out_.u32_be(NFTA_FIB_FLAGS, flags);
    });
    compare(operation, octets_of(expected));
  }

  /// fib saddr . iif oif 0: the route to the source does not use the input interface. On older
  /// kernels, this works only in the prerouting hook.
  void match_forged_source() {
    match_fib(NFT_FIB_RESULT_OIF, NFTA_FIB_F_SADDR | NFTA_FIB_F_IIF, 0);
  }

  void match_loaded_address(const Prefix& range) {
    std::vector<std::uint8_t> bits(address_size());
    for (std::size_t bit = 0; bit < range.length; ++bit) {
      bits[bit / 8] = static_cast<std::uint8_t>(bits[bit / 8] | (0x80U >> (bit % 8)));
    }
    mask(bits);
    compare(NFT_CMP_EQ, range.address.octets());
  }
};

}  // namespace muster::nft
