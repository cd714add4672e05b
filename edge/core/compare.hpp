#pragma once

#include <string>
#include <vector>

#include "edge/core/old_config.hpp"

namespace muster::edge {

struct Difference {
  std::string place;         // "www.example.org/api", ":10001"
  std::string there;         // marathon-lb's backend ("shop_web_10001"), or empty
  std::string here;          // muster's target, in the same notation
  bool https_there = false;  // redirects to HTTPS
  bool https_here = false;
  friend auto operator<=>(const Difference&, const Difference&) = default;
};

/// Returns the requests that muster and marathon-lb route or redirect differently, with one entry
/// per path prefix.
std::vector<Difference> compare(const OldConfig& there, const Routes& here);

}  // namespace muster::edge
