#include "edge/core/listeners.hpp"

#include <algorithm>
#include <array>
#include <optional>

#include "base/file_text.hpp"
#include "base/text.hpp"
#include "edge/core/additions.hpp"
#include "edge/core/permissions.hpp"

namespace muster::edge {
namespace {

constexpr IpAddress kAnyIpv4{IpAddress::V4{}};

bool addresses_overlap(const IpAddress& a, const IpAddress& b) {
  return a == b || (a.family() == b.family() && (a.is_unspecified() || b.is_unspecified()));
}

/// An explicit `::` is dual-stack, and an IPv4-mapped address listens on IPv4.
std::vector<IpAddress> listen_addresses(const Bind& bind, const MainSettings& settings) {
  if (!bind.address) return settings.addresses;
  const IpAddress& address = *bind.address;
  if (address.is_v4()) return {address};
  if (address.is_unspecified()) return {address, kAnyIpv4};
  constexpr std::array<std::uint8_t, 12> kMappedPrefix{0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xFF, 0xFF};
  const IpAddress::V6& bytes = address.v6();
  if (!std::equal(kMappedPrefix.begin(), kMappedPrefix.end(), bytes.begin())) return {address};
  return {IpAddress{IpAddress::V4{bytes[12], bytes[13], bytes[14], bytes[15]}}};
}

bool listens_on(const std::vector<IpAddress>& addresses, const IpAddress& other) {
  return std::ranges::any_of(
      addresses, [&](const IpAddress& address) { return addresses_overlap(address, other); });
}

/// Parses one address of a `bind` line, such as `:80`, `[::1]:80` or `ipv4@10.0.0.1:80-89`.
std::optional<NodeListener> parse_listener(std::string_view text) {
  IpAddress wildcard = kAnyIpv4;
  if (const std::size_t at = text.find('@'); at != std::string_view::npos) {
    const std::string_view family = text.substr(0, at);
    if (!family.starts_with("ipv") && !family.starts_with("tcp")) return std::nullopt;
    if (family.ends_with('6')) wildcard = IpAddress{IpAddress::V6{}};
    text.remove_prefix(at + 1);
  }
  const std::size_t colon = text.rfind(':');
  if (colon == std::string_view::npos) return std::nullopt;
  std::string_view host = text.substr(0, colon);
  if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
  if (host == "localhost") host = wildcard.is_v4() ? "127.0.0.1" : "::1";
  const auto address = host.empty() || host == "*" ? wildcard : IpAddress::parse(host);
  const std::string_view ports = text.substr(colon + 1);
  const std::size_t dash = ports.find('-');
  const auto first = Port::parse(ports.substr(0, dash));
  const auto last = dash == std::string_view::npos ? first : Port::parse(ports.substr(dash + 1));
  if (!address || !first || !last || *last < *first) return std::nullopt;
  return NodeListener{*address, {first->number(), last->number()}, {}};
}

std::string listener_conflict(const NodeListener& listener, const MainSettings& settings) {
  const auto conflict = [](unsigned port, const std::string& owner) {
    return "it binds port " + std::to_string(port) + ", which belongs to " + owner +
           "; use a different port";
  };
  for (const NodeListener& other : settings.node_listeners) {
    const std::uint16_t first = std::max(listener.ports.first, other.ports.first);
    if (first <= std::min(listener.ports.last, other.ports.last) &&
        addresses_overlap(listener.address, other.address)) {
      return conflict(first, other.owner);
    }
  }
  // A more specific address may take over a port of the ingress; the same address would share it.
  if (std::ranges::find(settings.addresses, listener.address) == settings.addresses.end())
    return {};
  for (const std::uint16_t number : {settings.http, settings.https, settings.app_ids}) {
    const auto port = Port::from(number);
    if (port && listener.ports.contains(*port)) return conflict(number, "the ingress");
  }
  return {};
}

}  // namespace

bool binds_overlap(const Bind& a, const Bind& b, const MainSettings& settings) {
  if (a.port != b.port) return false;
  const std::vector<IpAddress> addresses = listen_addresses(a, settings);
  return a == b || std::ranges::any_of(listen_addresses(b, settings), [&](const IpAddress& other) {
           return listens_on(addresses, other);
         });
}

std::string reservation_reason(const Bind& bind, const MainSettings& settings) {
  if (settings.is_ingress_port(bind.port)) {
    return "it belongs to the ingress; use a different port, or change " +
           settings.setting_of(bind.port);
  }
  for (const NodeListener& listener : settings.node_listeners) {
    if (listener.ports.contains(bind.port) &&
        listens_on(listen_addresses(bind, settings), listener.address)) {
      return "it belongs to " + listener.owner + "; use a different port";
    }
  }
  const auto contains_port = [&](const PortRange& range) { return range.contains(bind.port); };
  if (settings.ports.contains(bind.port) ||
      std::ranges::none_of(settings.reserved_ports, contains_port)) {
    return {};
  }
  return "it is reserved for this node; use a different port, or change edge.reserved_ports";
}

std::vector<NodeListener> read_listeners(std::string_view text, const std::string& owner) {
  std::vector<NodeListener> listeners;
  for (const std::string_view line : split(without_byte_order_mark(text), "\n")) {
    if (!trim(line).starts_with("bind") && !trim(line).starts_with("stats")) continue;
    std::vector<std::string> words = line_words(line);
    if (words.size() > 2 && words[0] == "stats" && words[1] == "socket") words = {"bind", words[2]};
    if (words.size() < 2 || words[0] != "bind") continue;
    for (const std::string_view address : split(words[1], ",")) {
      auto listener = parse_listener(address);
      if (!listener) continue;
      listener->owner = owner;
      listeners.push_back(*std::move(listener));
    }
  }
  return listeners;
}

std::set<Port> bound_ports(std::string_view text) {
  std::set<Port> ports;
  for (const NodeListener& listener : read_listeners(text, {})) {
    for (unsigned number = listener.ports.first; number <= listener.ports.last; ++number) {
      ports.insert(*Port::from(number));
    }
  }
  return ports;
}

std::string find_file_conflict(std::string_view text, const MainSettings& settings) {
  for (const NodeListener& listener : read_listeners(text, {})) {
    std::string conflict = listener_conflict(listener, settings);
    if (!conflict.empty()) return conflict;
  }
  for (const std::string_view line : split(without_byte_order_mark(text), "\n")) {
    const std::vector<std::string> words = line_words(line);
    if (words.size() < 2 || (words[0] != "backend" && words[0] != "listen")) continue;
    if (parse_pooled_name(words[1]) || is_dedicated_backend(words[1])) {
      return "the name " + words[1] + " is reserved for the backends of apps; rename the section";
    }
  }
  return {};
}

}  // namespace muster::edge
