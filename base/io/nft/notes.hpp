#pragma once

#include <cstdint>
#include <vector>

namespace muster::nft {

/// The type of muster's own notes. The `nft` command ignores it, and omits it from a saved ruleset.
inline constexpr std::uint8_t kPrivateNote = 0xF0;

/// Builds the user data of a table or set, in the nested type-length-value format of the `nft`
/// command. The kernel stores it as opaque bytes. Without it, `nft` cannot parse its own listing of
/// a map whose key contains a slot number.
class Notes {
 public:
  Notes& note(std::uint8_t type, const std::vector<std::uint8_t>& value) {
    bytes_.push_back(type);
    bytes_.push_back(static_cast<std::uint8_t>(value.size()));
    bytes_.insert(bytes_.end(), value.begin(), value.end());
    return *this;
  }
  Notes& number(std::uint8_t type, std::uint32_t value) {
    const auto* data = reinterpret_cast<const std::uint8_t*>(&value);
    return note(type, {data, data + sizeof value});
  }
  const std::vector<std::uint8_t>& bytes() const { return bytes_; }

 private:
  std::vector<std::uint8_t> bytes_;
};

}  // namespace muster::nft
