#include "lb/core/canary_apps.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <map>
#include <string_view>
#include <tuple>

#include "base/marathon_id.hpp"

namespace muster::lb {

std::vector<std::optional<std::uint8_t>> effective_canary_percents(
    std::span<const BackendIndex::Offer> offers) {
  std::vector<std::optional<std::uint8_t>> percents;
  percents.reserve(offers.size());
  // The indexes of the offers, by framework, app and container of a pod.
  std::map<std::array<std::string_view, 3>, std::vector<std::size_t>> apps;
  for (const BackendIndex::Offer& offer : offers) {
    if (const auto id = parse_marathon_id(offer.task); id && id->has_marker) {
      apps[{offer.placement().framework.str(), id->path, id->container}].push_back(percents.size());
    }
    percents.push_back(offer.placement().canary_percent);
  }
  // The most common percentage would give a new standby the share of the app's old tasks.
  const auto rank = [&](std::size_t i) {
    return std::tuple{!offers[i].endpoint, offers[i].preference, !percents[i], percents[i]};
  };
  for (const auto& [app, indexes] : apps) {
    const std::optional<std::uint8_t> lowest = percents[std::ranges::min(indexes, {}, rank)];
    if (!lowest) continue;
    for (const std::size_t i : indexes) percents[i] = lowest;
  }
  return percents;
}

}  // namespace muster::lb
