#include "base/endpoint.hpp"

#include <algorithm>
#include <arpa/inet.h>
#include <charconv>

#include "base/assert.hpp"
#include "base/text.hpp"

namespace muster {
namespace {

constexpr std::size_t kGroups = 8;  // RFC 4291 §2.2: eight groups of 16 bits

// RFC 5952 §4: lower case, no leading zeros, "::" for the first longest run of two or more zeros.
std::string v6_text(const IpAddress::V6& octets) {
  std::array<unsigned, kGroups> groups{};
  for (std::size_t i = 0; i < kGroups; ++i) {
    groups[i] = static_cast<unsigned>(octets[2 * i] << 8 | octets[2 * i + 1]);
  }
  std::size_t best = kGroups;
  std::size_t best_length = 1;
  for (std::size_t i = 0; i < kGroups;) {
    std::size_t end = i;
    while (end < kGroups && groups[end] == 0) ++end;
    if (end - i > best_length) {
      best = i;
      best_length = end - i;
    }
    i = std::max(end, i + 1);
  }
  std::string text;
  std::array<char, 4> digits{};
  for (std::size_t i = 0; i < kGroups;) {
    if (i == best) {
      text += "::";
      i += best_length;
      continue;
    }
    if (!text.empty() && text.back() != ':') text += ':';
    const auto [end, error] =
        std::to_chars(digits.data(), digits.data() + digits.size(), groups[i], 16);
    text.append(digits.data(), end);
    ++i;
  }
  return text;
}

}  // namespace

std::string_view to_string(Protocol protocol) noexcept {
  return protocol == Protocol::tcp ? "tcp" : "udp";
}

std::optional<Port> Port::parse(std::string_view text) noexcept {
  return from(parse_number<std::uint32_t>(text).value_or(0));
}

std::optional<IpAddress> IpAddress::parse(std::string_view text) noexcept {
  std::array<char, INET6_ADDRSTRLEN> terminated{};
  if (text.size() >= terminated.size() || text.contains('\0')) return std::nullopt;
  text.copy(terminated.data(), text.size());
  if (V4 bytes{}; ::inet_pton(AF_INET, terminated.data(), bytes.data()) == 1)
    return IpAddress{bytes};
  if (V6 bytes{}; ::inet_pton(AF_INET6, terminated.data(), bytes.data()) == 1)
    return IpAddress{bytes};
  return std::nullopt;
}

IpAddress::V4 IpAddress::v4() const noexcept {
  MUSTER_ASSERT(is_v4());
  return {octets_[0], octets_[1], octets_[2], octets_[3]};
}

const IpAddress::V6& IpAddress::v6() const noexcept {
  MUSTER_ASSERT(is_v6());
  return octets_;
}

bool IpAddress::is_loopback() const noexcept {
  if (is_v4()) return octets_[0] == 127;
  static constexpr V6 kLoopback{0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1};
  return octets_ == kLoopback;
}

bool IpAddress::is_unspecified() const noexcept {
  return octets_ == V6{};
}

bool IpAddress::is_link_local() const noexcept {
  if (is_v4()) return octets_[0] == 169 && octets_[1] == 254;
  return octets_[0] == 0xFE && (octets_[1] & 0xC0) == 0x80;
}

bool IpAddress::is_multicast() const noexcept {
  return is_v4() ? (octets_[0] & 0xF0) == 0xE0 : octets_[0] == 0xFF;
}

bool IpAddress::is_unicast() const noexcept {
  if (is_unspecified() || is_multicast()) return false;
  if (is_v6()) return !is_link_local();
  return !(octets_[0] == 255 && octets_[1] == 255 && octets_[2] == 255 && octets_[3] == 255);
}

std::string IpAddress::to_string() const {
  if (is_v6()) return v6_text(octets_);
  std::array<char, sizeof "255.255.255.255"> text{};
  char* end = text.data();
  for (const std::uint8_t octet : octets()) {
    end = std::to_chars(end, end + 3, octet).ptr;
    *end++ = '.';
  }
  return {text.data(), end - 1};
}

std::optional<Endpoint> Endpoint::parse(std::string_view text) noexcept {
  const std::size_t colon = text.rfind(':');
  if (colon == std::string_view::npos) return std::nullopt;
  std::string_view host = text.substr(0, colon);
  const bool bracketed = host.size() >= 2 && host.front() == '[' && host.back() == ']';
  if (bracketed) host = host.substr(1, host.size() - 2);
  const auto address = IpAddress::parse(host);
  const auto port = Port::parse(text.substr(colon + 1));
  if (!address || !port || address->is_v6() != bracketed) return std::nullopt;
  return Endpoint{*address, *port};
}

std::string to_string(const Endpoint& endpoint) {
  std::string text = endpoint.address.to_string();
  if (endpoint.address.is_v6()) text = '[' + text + ']';
  text += ':';
  text += std::to_string(endpoint.port.number());
  return text;
}

std::string to_string(const Vip& vip) {
  return std::string{to_string(vip.protocol)} + '/' + to_string(vip.endpoint);
}

}  // namespace muster
