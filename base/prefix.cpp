#include "base/prefix.hpp"

#include "base/text.hpp"

namespace muster {

std::optional<Prefix> Prefix::parse(std::string_view text) {
  const std::size_t slash = text.find('/');
  const auto address = IpAddress::parse(text.substr(0, slash));
  if (!address) return std::nullopt;
  if (slash == std::string_view::npos) return whole(*address);
  const auto length = parse_number<unsigned>(text.substr(slash + 1));
  if (!length || *length > address->octets().size() * 8) return std::nullopt;
  for (unsigned bit = *length; bit < address->octets().size() * 8; ++bit) {
    if ((address->octets()[bit / 8] & (0x80U >> (bit % 8))) != 0) return std::nullopt;
  }
  return Prefix{*address, static_cast<std::uint8_t>(*length)};
}

Prefix Prefix::whole(const IpAddress& address) {
  return {address, static_cast<std::uint8_t>(address.octets().size() * 8)};
}

bool Prefix::contains(const IpAddress& other) const noexcept {
  if (address.family() != other.family()) return false;
  const auto left = address.octets();
  const auto right = other.octets();
  for (std::size_t bit = 0; bit < length; ++bit) {
    if (((left[bit / 8] ^ right[bit / 8]) & (0x80U >> (bit % 8))) != 0) return false;
  }
  return true;
}

IpAddress Prefix::last() const noexcept {
  const auto fill = [this](auto octets) {
    for (std::size_t bit = length; bit < octets.size() * 8; ++bit) {
      octets[bit / 8] = static_cast<std::uint8_t>(octets[bit / 8] | (0x80U >> (bit % 8)));
    }
    return IpAddress{octets};
  };
  return address.is_v4() ? fill(address.v4()) : fill(address.v6());
}

std::string Prefix::to_string() const {
  return address.to_string() + "/" + std::to_string(length);
}

}  // namespace muster
