#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "edge/core/runtime_commands.hpp"

namespace muster::edge {

/// The routes that have passed to another app, by the previous and the new app.
using RouteMoves = std::map<std::pair<std::string, std::string>, std::set<std::string>>;
using MapsByFile = std::map<std::string, Map, std::less<>>;

/// Compares two versions of HAProxy's maps. Unlike the apps' rules, these also show a move that is
/// due to a rejected port, or to a change while the daemon was down.
void add_route_moves(const MapsByFile& before, const MapsByFile& after, RouteMoves& moves);

}  // namespace muster::edge
