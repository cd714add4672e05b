#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <string_view>

#include "base/endpoint.hpp"
#include "dns/core/name.hpp"

namespace muster::dns {

/// A name in wire form that lies where it is declared: for who makes many and keeps none. Empty if
/// what it was made of gives no name. Is read as the text it holds, for as long as it lives.
class WireName {
 public:
  WireName() noexcept : size_{0} {}
  bool empty() const noexcept { return size_ == 0; }
  operator std::string_view() const noexcept { return {octets_.data(), size_}; }

  /// Adds octets of a name, not more than there is room for.
  void put(std::string_view octets) noexcept {
    octets.copy(octets_.data() + size_, octets.size());
    size_ = static_cast<std::uint8_t>(size_ + octets.size());
  }
  void put(char octet) noexcept { octets_[size_++] = octet; }
  void clear() noexcept { size_ = 0; }

 private:
  std::uint8_t size_;
  std::array<char, Name::kMaxWireSize> octets_;  // what is beyond the size was never written
};

/// Labels above a suffix in wire form; empty if a label is empty or over 63 octets, if the whole is
/// over 255, or if the suffix is empty.
WireName join(std::initializer_list<std::string_view> labels, std::string_view suffix) noexcept;

/// Dotted text, taken literally (no escapes), above a suffix; empty as join() is.
WireName join_dotted(std::string_view dotted, std::string_view suffix) noexcept;

/// `1.0.0.10.in-addr.arpa` and `….ip6.arpa` (RFC 1035 §3.5, RFC 3596 §2.5).
WireName reverse_name(const IpAddress&) noexcept;

}  // namespace muster::dns
