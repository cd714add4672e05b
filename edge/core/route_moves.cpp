#include "edge/core/route_moves.hpp"

#include "base/text.hpp"
#include "edge/core/config_text.hpp"
#include "edge/core/host_patterns.hpp"
#include "edge/core/host_table.hpp"
#include "edge/core/lookup.hpp"

namespace muster::edge {
namespace {

const Map& map_named(const MapsByFile& maps, std::string_view file) {
  static const Map none;
  const auto found = maps.find(file);
  return found == maps.end() ? none : found->second;
}

/// Returns the app of a value that starts with a backend, or an empty string.
std::string app_behind(const MapsByFile& maps, const std::string& value) {
  const Map& owners = map_named(maps, kOwnersMap);
  const auto owner = owners.find(value.substr(0, value.find('|')));
  return owner == owners.end() ? "" : parse_owner(owner->second).value_or(AppPort{}).app;
}

/// Splits a key such as "a.org/api" or "a.org>/api>/" into its host and its longest path.
std::pair<std::string, std::string> host_and_path(const std::string& key) {
  const std::string host = key.substr(0, key.find_first_of("/>"));
  std::string_view path;
  for (const std::string_view part : split(std::string_view{key}.substr(host.size()), ">")) {
    if (part.size() > path.size()) path = part;
  }
  return {host, std::string{path}};
}

/// Returns the value that applies to the requests of a missing key, or an empty string.
std::string fallback_for(const MapsByFile& maps, const std::string& host, const std::string& path) {
  const Map& zones = map_named(maps, kZonesMap);
  const Map& paths = map_named(maps, kPathsMap);
  for (const std::string& candidate : matching_hosts(host)) {
    const auto zone = find_longest(zones, candidate + ascii_lower(path));
    const auto route = zone == zones.end() ? paths.end() : find_longest(paths, zone->second + path);
    if (route != paths.end()) return route->second;
  }
  return {};
}

}  // namespace

void add_route_moves(const MapsByFile& before, const MapsByFile& after, RouteMoves& moves) {
  const auto add = [&](std::string route, const std::string& old_value, const std::string& value) {
    const std::string from = app_behind(before, old_value);
    const std::string to = app_behind(after, value);
    if (!from.empty() && !to.empty() && from != to) moves[{from, to}].insert(std::move(route));
  };
  const Map& paths = map_named(after, kPathsMap);
  const Map& old_paths = map_named(before, kPathsMap);
  for (const auto& [key, value] : paths) {
    if (old_paths.empty() || old_paths.contains(key)) continue;
    const auto [host, path] = host_and_path(key);
    add(host + path, fallback_for(before, host, path), value);
  }
  for (const auto& [key, value] : old_paths) {
    const auto now = paths.find(key);
    if (now != paths.end() && now->second == value) continue;
    const auto [host, path] = host_and_path(key);
    add(host + path, value, now != paths.end() ? now->second : fallback_for(after, host, path));
  }
  const Map& ports = map_named(after, kPortsMap);
  for (const auto& [port, value] : map_named(before, kPortsMap)) {
    const auto now = ports.find(port);
    if (now != ports.end() && now->second != value) add(':' + port, value, now->second);
  }
}

}  // namespace muster::edge
