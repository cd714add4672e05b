#include "dns/core/upstream.hpp"

#include <algorithm>

#include "base/parse_endpoint.hpp"
#include "base/text.hpp"
#include "dns/core/name.hpp"

namespace muster::dns {
namespace {

constexpr std::string_view kTlsScheme = "tls://";
constexpr std::uint16_t kPlainPort = 53;
constexpr std::uint16_t kTlsPort = 853;  // RFC 7858 §3.1

// Letters, digits, hyphens and underscores: what a certificate's name may be made of.
std::optional<std::string> parse_host(std::string_view text) {
  std::string out;
  if (!text.empty() && text.back() == '.') text.remove_suffix(1);
  for (const char c : text) {
    const bool upper = c >= 'A' && c <= 'Z';
    const bool known = upper || (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '-' ||
                       c == '_' || c == '.';
    if (!known) return std::nullopt;
    out += ascii_lower(c);
  }
  if (out.empty() || !Name::parse(out) || IpAddress::parse(out)) return std::nullopt;
  return out;
}

bool is_interface(std::string_view text) {
  constexpr std::size_t kLongest = 15;  // IFNAMSIZ
  const auto usable = [](char c) {
    return c > ' ' && c <= '~' && std::string_view{"/:%#[]"}.find(c) == std::string_view::npos;
  };
  return !text.empty() && text.size() <= kLongest && std::ranges::all_of(text, usable);
}

// In the clear or over TLS.
std::optional<Upstream> parse_place(std::string_view text, std::uint16_t port) {
  const std::size_t sign = text.find('%');
  if (sign == std::string_view::npos) {
    const auto endpoint = parse_endpoint(text, port);
    return endpoint ? std::optional{Upstream{*endpoint}} : std::nullopt;
  }
  const std::size_t end = std::min(text.find(']', sign), text.size());
  const std::string without = std::string{text.substr(0, sign)}.append(text.substr(end));
  const auto endpoint = parse_endpoint(without, port);
  const std::string_view interface = text.substr(sign + 1, end - sign - 1);
  if (!endpoint || endpoint->address.is_v4() || !endpoint->address.is_link_local() ||
      !is_interface(interface)) {
    return std::nullopt;
  }
  Upstream out{*endpoint};
  out.interface = interface;
  return out;
}

}  // namespace

std::optional<Upstream> Upstream::parse(std::string_view text) {
  if (!text.starts_with(kTlsScheme)) return parse_place(text, kPlainPort);
  text.remove_prefix(kTlsScheme.size());
  const std::size_t sign = text.find('#');
  std::string_view address = text.substr(0, sign);
  // As a URL has it. Without the brackets there may be no port either.
  const bool bracketed = address.starts_with('[') && address.ends_with(']');
  if (bracketed) address = address.substr(1, address.size() - 2);
  auto out = parse_place(address, kTlsPort);
  const bool alone = address.find_first_of("[]") == std::string_view::npos;
  if (!out || (bracketed && (out->endpoint.address.is_v4() || !alone))) return std::nullopt;
  out->tls = true;
  if (sign == std::string_view::npos) return out;
  auto host = parse_host(text.substr(sign + 1));
  if (!host) return std::nullopt;
  out->name = std::move(*host);
  return out;
}

bool reaches(const Endpoint& to, const Endpoint& listener) noexcept {
  constexpr IpAddress kLoopback4{IpAddress::V4{127, 0, 0, 1}};
  constexpr IpAddress kLoopback6{IpAddress::V6{0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1}};
  if (to.port != listener.port || to.address.family() != listener.address.family()) return false;
  const bool any = to.address.is_unspecified();
  // All of 127/8 reaches a wildcard socket, not only the address the interface shows.
  if (listener.address.is_unspecified()) return any || to.address.is_loopback();
  return listener.address == (!any ? to.address : to.address.is_v4() ? kLoopback4 : kLoopback6);
}

std::string to_string(const Upstream& upstream) {
  std::string out{upstream.tls ? kTlsScheme : ""};
  out += to_string(upstream.endpoint);
  if (!upstream.interface.empty()) out.insert(out.rfind(']'), '%' + upstream.interface);
  if (!upstream.name.empty()) out += '#' + upstream.name;
  return out;
}

}  // namespace muster::dns
