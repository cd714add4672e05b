#include "network/core/previous_ranges.hpp"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

namespace muster::network {
namespace {

/// With an address after it, the name is longer than any configured name can be.
constexpr std::string_view kPreviousMarker = ".previous.";

bool ranges_overlap(const std::optional<Prefix>& one, const std::optional<Prefix>& other) {
  return one && other && (one->contains(other->address) || other->contains(one->address));
}

}  // namespace

std::vector<ContainerNetwork> previous_ranges(const NodeFile& last,
                                              std::span<const ContainerNetwork> configured) {
  std::vector<ContainerNetwork> previous;
  for (const NodeNetwork& network : last.networks) {
    const auto overlaps_v4 = [&network](const ContainerNetwork& other) {
      return ranges_overlap(network.cluster, other.subnet);
    };
    const auto takes_v6 = [&network](const ContainerNetwork& other) {
      const bool shares_v6 =
          other.name == configured_name(network.name) && other.subnet6 == network.cluster6;
      return !shares_v6 && ranges_overlap(network.cluster6, other.subnet6);
    };
    if (std::ranges::any_of(configured, overlaps_v4)) continue;
    if (previous.size() == kMaxPreviousRanges) break;
    std::string name{configured_name(network.name)};
    name.append(kPreviousMarker).append(network.cluster.address.to_string());
    previous.push_back(
        {.name = std::move(name),
         .subnet = network.cluster,
         .subnet6 = std::ranges::any_of(configured, takes_v6) ? std::nullopt : network.cluster6,
         .docker = network.docker});
  }
  return previous;
}

std::string_view configured_name(std::string_view name) {
  const std::size_t marker = name.rfind(kPreviousMarker);
  if (marker == std::string_view::npos) return name;
  const bool is_previous =
      IpAddress::parse(name.substr(marker + kPreviousMarker.size())).has_value();
  return is_previous ? name.substr(0, marker) : name;
}

}  // namespace muster::network
