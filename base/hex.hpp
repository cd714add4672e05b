#pragma once

#include <array>
#include <iterator>
#include <ranges>
#include <string>

#include <boost/algorithm/hex.hpp>

namespace muster {

/// Returns two lowercase hexadecimal digits per byte of each integer, the most significant first.
template <std::ranges::sized_range Integers>
std::string to_hex(const Integers& values) {
  std::string text;
  text.reserve(2 * sizeof(std::ranges::range_value_t<Integers>) * std::ranges::size(values));
  boost::algorithm::hex_lower(values.begin(), values.end(), std::back_inserter(text));
  return text;
}

inline std::string to_hex(unsigned char byte) {
  return to_hex(std::array{byte});
}

}  // namespace muster
