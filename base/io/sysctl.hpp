#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "base/endpoint.hpp"
#include "base/io/state_file.hpp"
#include "base/text.hpp"

namespace muster {

/// Returns the number at `position` in a file below /proc/sys, or nothing if it cannot be read.
inline std::optional<std::uint64_t> read_sysctl(const std::string& path, std::size_t position = 0) {
  const auto text = read_text(path);
  if (!text) return std::nullopt;
  const auto words = split(*text);
  return position < words.size() ? parse_number<std::uint64_t>(words[position]) : std::nullopt;
}

/// Returns true if the setting exists and is not 0.
inline bool is_sysctl_on(const std::string& path) {
  return read_sysctl(path).value_or(0) != 0;
}

/// Returns the setting net.netfilter.nf_conntrack_NAME, or 0 if it cannot be read.
inline std::uint32_t conntrack_sysctl(const std::string& name) {
  return static_cast<std::uint32_t>(
      read_sysctl("/proc/sys/net/netfilter/nf_conntrack_" + name).value_or(0));
}

/// Returns the name of the setting that keeps the kernel from forwarding packets that arrive on
/// `interface`, if there is one. IPv6 has only the global setting.
inline std::optional<std::string> disabled_forwarding(Family family,
                                                      const std::string& interface = "all") {
  const std::string name = family == Family::v4 ? "net/ipv4/conf/" + interface + "/forwarding"
                                                : "net/ipv6/conf/all/forwarding";
  if (read_sysctl("/proc/sys/" + name) != 0U) return std::nullopt;
  if (family == Family::v6) return "net.ipv6.conf.all.forwarding";
  return is_sysctl_on("/proc/sys/net/ipv4/ip_forward") ? name : "net.ipv4.ip_forward";
}

}  // namespace muster
