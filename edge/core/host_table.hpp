#pragma once

#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "edge/core/routes.hpp"

namespace muster::edge {

/// One host's entries in the zone and path maps, and its shadowed routes.
struct HostTable {
  std::map<std::string, std::string> zones;
  std::map<std::string, Route> paths;
  std::vector<Shadowed> shadowed;
  std::set<Override> overrides;
  std::map<AppPort, AppPort> blocked;  // see Routes::blocked()
};

/// `claims` is in order of precedence: the first `host_claims` belong to the host, and the rest to
/// its wildcard. The `absent` ports have no backend, like the disabled ones.
HostTable make_host_table(const std::string& host, const std::vector<const Claim*>& claims,
                          std::size_t host_claims, const std::set<AppPort>& absent);

/// Returns the claim that serves a route in place of `claim`, or `claim` itself. The `rivals` have
/// exactly the same route, and are in order of precedence. The successor is the most available one
/// whose access rules are not weaker. The rules of an `absent` port are not in force.
const Claim& find_successor(const Claim& claim, const std::vector<const Claim*>& rivals,
                            const std::set<AppPort>& absent);

/// Describes a route that `winner` serves instead of `loser`. `owner` takes precedence among the
/// three, and has exactly the same route.
Shadowed describe_rivalry(const Claim& loser, const Claim& owner, const Claim& winner,
                          std::string route);

/// Returns the entry whose key is the longest prefix of `text`.
template <class Map>
typename Map::const_iterator find_longest(const Map& map, std::string_view text) {
  while (true) {
    auto found = map.upper_bound(std::string{text});
    if (found == map.begin()) return map.end();
    --found;
    const std::string_view key = found->first;
    if (text.starts_with(key)) return found;
    std::size_t same = 0;
    while (same < text.size() && same < key.size() && text[same] == key[same]) ++same;
    if (same == 0) return map.end();
    text = text.substr(0, same);
  }
}

}  // namespace muster::edge
