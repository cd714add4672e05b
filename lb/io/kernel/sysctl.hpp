#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "base/io/state_file.hpp"
#include "base/text.hpp"

namespace muster::lb {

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

}  // namespace muster::lb
